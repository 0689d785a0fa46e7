package terminal

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/catalog/reasons"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/records/refuse"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// changes prints the result of a plan that changes messages one by one. failed is the
// error that stopped it. It returns the error that decides the exit status.
func (p *Printer) changes(r *operate.Changes, failed error) error {
	switch {
	case failed != nil && r.DryRun:
		return failed
	case isRestore(r) || r.DryRun:
	case failed != nil && r.Changed > 0:
		failed = fmt.Errorf("%s done, then: %w", messages(r.Changed), failed)
	case failed == nil && r.Changed == 0 && len(r.Skipped) == 1 && !r.All:
		return r.Skipped[0].Why
	}
	if !p.changesObject(r, nil) {
		p.changesText(r)
	}
	return cmp.Or(failed, r.Err())
}

func isRestore(r *operate.Changes) bool {
	return r.Action == audit.Restore || r.Action == audit.OutboxRestore
}

// byPosition reports whether the messages are named by their positions. A restore names them by
// their IDs, also in the outbox.
func byPosition(r *operate.Changes) bool { return r.Consumer == "" && !isRestore(r) }

// listEarly prints the messages that a large plan has changed so far, because its result can't
// keep them. In JSON it begins the object with their list, and changesObject ends both.
func (p *Printer) listEarly(r *operate.Changes) {
	switch {
	case p.JSON:
		p.listJSON(r)
	case r.DryRun:
		p.listChosen(r)
	}
}

// followed is changes for a replay whose batch is waited for.
func (p *Printer) followed(r *operate.Changes, follow func() (operate.Batch, error)) error {
	if !p.JSON {
		p.changesText(r)
	}
	b, err := follow()
	if err != nil {
		p.changesObject(r, nil)
		return err
	}
	if !p.changesObject(r, &b) {
		p.Say("%s", counts(b))
		p.batchSteps(b, "")
	}
	return cmp.Or(b.Err(), r.Err())
}

func (p *Printer) changesText(r *operate.Changes) {
	for _, m := range r.Skipped {
		p.Note("not done: %s", words.Safe(m.Why.Text(p.Connection)))
	}
	if n := r.NotChanged - len(r.Skipped); n > 0 {
		p.Note("not done: %s, which %s not listed", messages(n), words.Form(n, "is", "are"))
	}
	p.leftOut(r)
	if r.DryRun {
		p.warn(r.Warnings...)
		p.listChosen(r)
		p.Say("%s would change %s; nothing was changed", r.Action, messages(r.Changed))
		return
	}
	for _, m := range r.Done {
		kind := "note"
		if m.Warning {
			kind = "warning"
		}
		for _, n := range m.Notes {
			p.Note("%s: %s: %s", kind, words.ShellQuote(m.ID), words.Safe(n))
		}
	}
	p.warn(r.Warnings...)
	if r.All {
		p.Say("%s: %s", r.Action, messages(r.Changed))
	}
	for _, m := range r.Done {
		switch {
		case r.All:
		case byPosition(r):
			p.Say("%d: %s", m.Position, r.Outcome)
		default:
			p.Say("%s: %s", words.ShellQuote(m.ID), r.Outcome)
		}
	}
	if r.DueFor != nil && r.Changed > 0 {
		p.Say("%s", whenHandled(r.PlannedAt, r.DueFor))
	}
	if r.Batch != "" {
		p.batch(r)
	}
	if r.Undo != nil {
		p.Say("undo: %s", p.line(*r.Undo))
	}
}

// listChosen prints the messages of a dry run.
func (p *Printer) listChosen(r *operate.Changes) {
	for _, m := range r.Done {
		if byPosition(r) {
			p.Say("%d  %s", m.Position, words.ShellQuote(m.ID))
		} else {
			p.Say("%s  %s", words.ShellQuote(m.ID), m.Reason)
		}
		p.lastError(m.LastError)
		for _, n := range m.Notes {
			p.Say("    %s", words.Safe(n))
		}
	}
}

func (p *Printer) leftOut(r *operate.Changes) {
	for _, reason := range slices.Sorted(maps.Keys(r.LeftOut)) {
		why, list := "may have taken effect already", operate.Run("dead list", r.Consumer).Set("--held-as", reason)
		switch {
		case reason == yekbar.ReasonUnknown:
			list = operate.Run("effects list", r.Consumer)
		case reason == yekbar.ReasonTimer:
			why = "could fire too early"
			list = operate.Run("parked list", r.Consumer).Set("--held-as", reason)
		case reasons.Of(reason).NoPayload:
			why = "can't be applied as they are"
		}
		p.warn(fmt.Sprintf("left out: %s held as %s, which %s. Look at each: %s", messages(r.LeftOut[reason]), reason, why, p.line(list)))

		isEffect := r.DueFor != nil && r.DueFor.Effect
		if r.Action == audit.Replay && !refuse.BulkReplayChosen(reason, isEffect) {
			p.Note("If you have corrected Config.ID or Config.Scope, add --held-as %s to replay them together.", reason)
		}
	}
}

// whenHandled says when a worker handles messages that are due.
func whenHandled(now time.Time, c *operate.Consumer) string {
	switch {
	case c.Paused != nil:
		return "the consumer is paused: its messages wait until that ends; yekbar doctor says how to end it"
	case c.SelfPaused != nil:
		return "the consumer has paused itself, because every message fails: it tries one message at a time"
	case c.SeenAt.IsZero():
		return "no worker of this consumer has run yet: the first one handles the messages that are due"
	case c.Silent:
		return fmt.Sprintf("no worker seems to run (the last sign of life is %s old): the next one handles the messages that are due", words.Age(now, c.SeenAt.Time))
	}
	return "workers handle the messages that are due within seconds"
}
