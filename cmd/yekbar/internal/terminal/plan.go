package terminal

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A Decision says whether a plan is applied, and by whom.
type Decision struct {
	By     yekbar.Actor
	DryRun bool // print the plan's preview, and change nothing
	// Ask asks a person the plan's question. Nil: nobody can answer.
	Ask func(question string) (yes bool, err error)
	// Follow waits for the messages of a replay. Nil: the command ends when it is written.
	Follow func(ctx context.Context, replay *operate.Changes) (operate.Batch, error)
}

// CarryOut previews or applies a plan, and prints the result.
func CarryOut[R any](ctx context.Context, p *Printer, plan *operate.Plan[R], d Decision) error {
	p.warn(plan.Warnings...)
	if bulk, ok := any(plan).(*operate.Plan[operate.Changes]); ok {
		plan = any(operate.Listing(bulk, p.listEarly)).(*operate.Plan[R])
	}

	run := plan.Apply
	switch {
	case d.DryRun:
		run = plan.Preview
	case plan.Question == "":
	case d.Ask == nil:
		p.Note("%s", plan.Question)
	default:
		if yes, err := d.Ask(plan.Question + "?"); err != nil {
			return err
		} else if !yes {
			return operate.Refused("nothing was changed")
		}
	}
	if p.err != nil { // nobody has seen the warnings
		return p.err
	}
	result, err := run(ctx, d.By)
	switch r := any(result).(type) {
	case operate.Changes:
		if d.Follow != nil && err == nil && !r.DryRun && (r.Batch != "" || r.Changed > 0) {
			return p.followed(&r, func() (operate.Batch, error) { return d.Follow(ctx, &r) })
		}
		return p.changes(&r, err)
	case operate.Erased:
		return p.erased(r, err)
	case recovering.Rewound:
		err = p.Print(r, err)
		if err == nil && r.HasEffects && (len(r.Partitions) > 0 || r.InPlace) && !r.DryRun {
			p.Note("If the database was restored, it may not know of all calls of its effects. Then, before their workers start, read: yekbar recover --help")
		}
		return err
	}
	return p.Print(result, err)
}

func (p *Printer) assumed(r operate.Assumed) {
	p.warn(r.Warnings...)
	are := words.Form(r.Effects, "is now", "are now")
	if r.DryRun {
		are = "would be"
	}
	p.Say("%s: %s %s treated as %s been made", words.ShellQuote(r.Consumer), words.Plural(r.Effects, "effect", "effects"), are,
		words.Form(r.Effects, "a call that may have", "calls that may have"))
}

func (p *Printer) pruned(r operate.Pruned) {
	p.warn(r.Warnings...)
	switch name := words.ShellQuote(r.Consumer); {
	case r.PruneRun != nil:
		watermark := "there is no watermark yet"
		if !r.Watermark.IsZero() {
			watermark = "the watermark is " + words.Time(r.Watermark.Time)
		}
		p.Say("%s: %s deleted; %s", name, words.Plural(r.Deleted, "claim", "claims"), watermark)
	case r.Before.IsZero():
		p.Say("%s: nothing would be deleted: the consumer has no watermark yet, and --retention sets one", name)
	default:
		p.Say("%s: %s from before %s would be deleted, once the watermark has reached that time", name, words.Plural(r.WouldDelete, "claim", "claims"), words.Time(r.Before.Time))
		if r.AtOnce != r.WouldDelete {
			p.Say("a run without --for would delete %d of them: the watermark moves only from call to call", r.AtOnce)
		}
	}
}

// Watching is for recovering.RewindOptions.
func (p *Printer) Watching(age, limit time.Duration) error {
	p.Note("a worker gave a sign of life %s ago; watching for up to %s whether it still runs (--workers-stopped skips this)", words.Duration(age), words.Duration(limit))
	return p.err
}

func (p *Printer) rewound(r recovering.Rewound) {
	p.losses(r.Missing)
	name := words.ShellQuote(r.Consumer)
	if len(r.Partitions) == 0 && r.InPlace {
		p.warn(r.Warnings...)
		p.Say("%s: nothing to do about the position; the rewind brings back only messages that were acknowledged after a waiting one", name)
		return
	}
	if len(r.Partitions) == 0 {
		p.Say("%s: nothing to do; the broker is already at this position, or before it", name)
		return
	}
	p.warn(r.Warnings...)
	done := "rewound"
	if r.Forward {
		done = "moved forward"
	}
	if r.DryRun {
		done = "would be " + done
	}
	p.moves(r.Consumer, r.Partitions, done)
	if !r.DryRun {
		p.Say("%s Start the workers.", r.Outcome)
	}
}

func (p *Printer) moves(consumer string, moves map[string]recovering.Move, done string) {
	for _, partition := range slices.Sorted(maps.Keys(moves)) {
		move := moves[partition]
		p.Say("%s: %s %s from %s to %s", words.ShellQuote(consumer), words.ShellQuote(partition), done, words.Safe(move.From), words.Safe(move.To))
	}
}
