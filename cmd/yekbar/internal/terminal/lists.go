package terminal

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/catalog/reasons"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/records/refuse"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// ReasonsHelp lists the reasons for which messages are in a state, for help texts.
func ReasonsHelp(state yekbar.State) string {
	text := "Reasons:\n"
	names := reasons.Where(func(r reasons.Reason) bool { return storage.StateOf(r.Name) == state })
	slices.Sort(names)
	for _, r := range names {
		text += fmt.Sprintf("\n    %-13s  %s", r, reasons.Of(r).Text)
	}
	return text
}

// title prints the first line of a message in a list. It names the consumer, unless the
// list is of only one.
func (p *Printer) title(h operate.Held, only string) {
	if only == "" {
		p.Say("%s %s", words.ShellQuote(h.Consumer), words.ShellQuote(h.MessageID))
	} else {
		p.Say("%s", words.ShellQuote(h.MessageID))
	}
}

// dueAndKey returns the end of the line about a message in a list.
func dueAndKey(now time.Time, h operate.Held) string {
	if h.State == yekbar.StateParked {
		return ", " + due(now, h.DueAt) + andKey(h.OrderingKey)
	}
	return andKey(h.OrderingKey)
}

func (p *Printer) heldList(l operate.HeldList) {
	f := l.Filter
	if len(l.Messages) == 0 {
		p.Say("no %s messages%s", l.State, afterPosition(f.After))
		return
	}
	for _, h := range l.Messages {
		p.title(h, f.Consumer)
		if h.Reason == yekbar.ReasonTimer {
			p.detail("", "timer, "+timerDue(l.Now, h.HeldAt))
			continue
		}
		p.detail("", fmt.Sprintf("%s, %s for %s, %s%s", h.Reason, l.State, words.Age(l.Now, h.HeldAt.Time), words.Plural(h.Attempts, "attempt", "attempts"), dueAndKey(l.Now, h)))
		p.lastError(h.LastError)
	}
	if l.Next > 0 {
		p.next("next:", f.Command(string(l.State)+" list").Page(f.Limit, l.Next))
	}
	if l.State == yekbar.StateDead && f.Consumer != "" && f.HeldAs+f.Error+f.Cause != "" && !refuse.BulkReplay(f.HeldAs) {
		p.next("replay all of these:", f.Command("dead replay").With("--all").WithReason())
	}
}

func (p *Printer) causes(all operate.Causes) {
	if len(all.Causes) == 0 {
		p.Say("no dead messages")
	}
	for i, c := range all.Causes {
		if i > 0 {
			p.Say("")
		}
		p.Say("%s of %s held as %s: %s", messages(c.Messages), words.ShellQuote(c.Consumer), c.HeldAs, reasons.Of(c.HeldAs).Text)
		p.cause(c)
		show := "dead show"
		if c.HeldAs == yekbar.ReasonUnknown {
			show = "effects show"
		}
		p.Say("    show one: %s", p.line(operate.Run(show, c.Consumer, c.Example)))
		if c.Messages > 1 {
			p.Say("    list all: %s", p.line(operate.ListFilter{Consumer: c.Consumer, HeldAs: c.HeldAs, Cause: c.Cause}.Command("dead list")))
		}
	}
	if all.Others > 0 {
		p.Say("\n%s not listed, because there are too many different errors; the counts above may be too low", words.Plural(all.Others, "message is", "messages are"))
	}
	for _, c := range all.Parked {
		p.Say("\n%s of %s parked after a failure, for another try", messages(c.Messages), words.ShellQuote(c.Consumer))
		p.cause(c)
		p.Say("    see them: %s", p.line(operate.ListFilter{Consumer: c.Consumer, HeldAs: c.HeldAs, Cause: c.Cause}.Command("parked list")))
	}
	for _, c := range all.Outbox {
		p.Say("\n%s of the outbox %s after a failure, the newest for the topic %s", messages(c.Messages), c.HeldAs, words.ShellQuote(c.Topic))
		p.cause(c)
		p.Say("    see them: %s", p.line(operate.Run("outbox list").Set("--state", c.HeldAs)))
	}
	for _, problem := range all.Problems {
		p.Say("\na worker of %s is unhealthy\n    %s", words.ShellQuote(problem.Consumer), words.Safe(problem.Text))
	}
}

// cause prints the pattern of a cause, which is never cut, and its newest error.
func (p *Printer) cause(c *operate.Cause) {
	pattern := words.Safe(words.OrNone(c.Error))
	if width := Columns(p.Out); width > 0 {
		pattern = wrap(pattern, width-4, "    ")
	}
	p.Say("    %s", pattern)
	text, stamp := plain.Unstamp(c.Newest)
	if text != c.Error {
		p.detail("newest: ", words.Safe(text))
	}
	if !stamp.At.IsZero() {
		p.detail("when:   ", words.Safe(when(operate.RepeatedError{First: stamp.At, Last: stamp.At, Release: stamp.Release})))
	}
}

// detailNames has the name of the detail of each action that needs one.
var detailNames = map[string]string{
	audit.Correct: "the corrected payload",
	audit.Replay:  "the payload before it was corrected",
}

func (p *Printer) auditLog(l operate.AuditLog) {
	if len(l.Entries) == 0 && l.Filter.MessageID+l.Filter.Batch != "" {
		p.Say("the audit log has no such entries")
	} else if len(l.Entries) == 0 {
		p.Say("the audit log has no entries")
	}
	for _, e := range l.Entries {
		what := e.Action
		for _, name := range []string{e.Consumer, e.MessageID} {
			if name != "" {
				what += " " + words.ShellQuote(name)
			}
		}
		p.Say("%s  %s", words.Time(e.At.Time), what)
		p.Say("    %s", Wrap(e.By+": "+e.Reason, 4))
		if e.Batch != "" {
			p.Say("    batch: %s", words.Safe(e.Batch))
		}
		if e.HeldAs != "" && l.Filter.MessageID != "" {
			p.Say("    it was held as %s since %s", words.Safe(e.HeldAs), words.Time(e.HeldAt.Time))
			p.lastError(e.LastError)
		}
		if n := len(e.Detail); n > 0 {
			p.Say("    %s: %s; --json prints it", cmp.Or(detailNames[e.Action], "detail"), words.Plural(n, "byte", "bytes"))
		}
	}
	if l.Next > 0 {
		p.next("next:", operate.Run("audit", l.Filter.Consumer).Set("--id", l.Filter.MessageID).Set("--batch", l.Filter.Batch).Page(l.Filter.Limit, l.Next))
	}
}
