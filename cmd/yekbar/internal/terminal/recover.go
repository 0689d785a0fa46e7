package terminal

import (
	"cmp"
	"maps"
	"slices"

	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/text/offsets"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

func (p *Printer) recovery(r recovering.Result) {
	p.warn(r.Warnings...)
	would := ""
	if r.DryRun {
		would = "would be "
	}
	for _, name := range r.Paused {
		p.Say("%s: %spaused", words.ShellQuote(name), would)
	}
	for _, name := range slices.Sorted(maps.Keys(r.Rewound)) {
		if len(r.Rewound[name]) == 0 {
			p.Say("%s: %srewound to its first waiting message", words.ShellQuote(name), would)
		}
		p.moves(name, r.Rewound[name], would+"rewound")
	}
	for _, part := range r.Backlog {
		p.Say("backlog: %s", part)
	}
	marked := func(calls map[string]int, as string) {
		for _, name := range slices.Sorted(maps.Keys(calls)) {
			p.Say("%s: %s %smarked as %s", words.ShellQuote(name), words.Plural(calls[name], "call", "calls"), would, as)
		}
	}
	marked(r.Unknown, "unknown; a person decides")
	marked(r.Unclear, "unclear; workers repeat or ask where they may")
	for _, name := range r.Resumed {
		p.Say("%s: %sresumed", words.ShellQuote(name), would)
	}
	p.losses(r.Missing)
	switch {
	case r.DryRun:
		p.Say("Nothing was changed.")
		return
	case r.Stage == recovery.Rewound:
		p.Say("The recovery is not finished yet.")
	case len(r.Missing) > 0:
		p.Say("The recovery has ended, but it could not bring back the messages that are MISSING above.")
	default:
		p.Say("The recovery is %s.", r.Stage)
	}
	if len(r.ToDo) > 0 {
		p.Say("\nNow it is your turn:")
	}
	for i, step := range r.ToDo {
		p.Say("  %d. %s", i+1, step)
	}
}

func (p *Printer) nothingRestored(r recovering.NothingRestored) {
	p.warn(r.Warnings...)
	would := ""
	if r.DryRun {
		would = "would be "
	}

	for _, name := range slices.Sorted(maps.Keys(r.Accepted)) {
		gap := r.Accepted[name]
		for _, partition := range slices.Sorted(maps.Keys(gap.To)) {
			from, to := gap.From[partition], gap.To[partition]
			if from != to && offsets.IsBefore("0", to) { // the other entries name a partition's log
				p.Say("%s: the acknowledged messages of %s from position %s until before %s %saccepted as they are",
					words.ShellQuote(name), words.Safe(partition), words.Safe(cmp.Or(from, "0")), to, cmp.Or(would, "are "))
			}
		}
	}
	for _, name := range r.Cleared {
		p.Say("%s: the alarm %scleared", words.ShellQuote(name), cmp.Or(would, "is "))
	}
	for _, name := range r.Resumed {
		p.Say("%s: %sresumed", words.ShellQuote(name), would)
	}

	switch {
	case r.DryRun:
		p.Say("Nothing was changed.")
	case len(r.Accepted)+len(r.Cleared) > 0:
		p.Say("Start the workers again.")
	}
}
