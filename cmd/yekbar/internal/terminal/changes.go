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
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// changes prints the result of a plan that changes messages one by one. failed is the
// error that stopped it. It returns the error that decides the exit status.
func (p *Printer) changes(r *operate.Changes, failed error) error {
	// A restore names its messages by their IDs, also in the outbox.
	restore := r.Action == audit.Restore || r.Action == audit.OutboxRestore
	byPosition := r.Consumer == "" && !restore
	switch {
	case failed != nil && r.DryRun:
		return failed
	case restore || r.DryRun:
	case failed != nil && len(r.Done) > 0:
		failed = fmt.Errorf("%s done, then: %w", messages(len(r.Done)), failed)
	case failed == nil && len(r.Done) == 0 && len(r.Skipped) == 1 && !r.All:
		return r.Skipped[0].Why
	}
	if !p.Object(p.changesJSON(r, byPosition)) {
		p.changesText(r, byPosition)
	}
	return cmp.Or(failed, r.Err())
}

// followed is changes for a replay whose batch is waited for.
func (p *Printer) followed(r *operate.Changes, follow func() (operate.Batch, error)) error {
	if !p.JSON {
		p.changesText(r, false)
	}
	b, err := follow()
	j := p.changesJSON(r, false)
	if err != nil {
		p.Object(j)
		return err
	}
	j.Progress = &b
	if !p.Object(j) {
		p.Say("%s", counts(b))
		p.batchSteps(b, "")
	}
	return cmp.Or(b.Err(), r.Err())
}

// changesJSON names each message by its ID or by its position.
type changesJSON struct {
	Action   string        `json:"action"`
	Consumer *string       `json:"consumer,omitzero"`
	By       string        `json:"by"`
	Reason   string        `json:"reason"`
	DryRun   bool          `json:"dry_run,omitempty"`
	Chosen   []any         `json:"chosen,omitempty"`
	Done     []any         `json:"done"`
	NotDone  []notDoneJSON `json:"not_done"`
	// Messages that are named by their positions have neither of these, nor Consumer.
	Order   []orderJSON    `json:"order,omitzero"`
	LeftOut map[string]int `json:"left_out,omitzero"`

	Batch    string         `json:"batch,omitempty"`
	Progress *operate.Batch `json:"progress,omitempty"`
}

type notDoneJSON struct {
	MessageID any    `json:"message_id,omitzero"`
	Position  any    `json:"position,omitzero"`
	Error     string `json:"error"`
}

type orderJSON struct {
	MessageID string   `json:"message_id"`
	Warning   bool     `json:"warning"`
	Notes     []string `json:"notes"`
}

func (p *Printer) changesJSON(r *operate.Changes, byPosition bool) changesJSON {
	j := changesJSON{Action: r.Action, By: r.By, Reason: r.Reason, DryRun: r.DryRun, Done: []any{}, NotDone: []notDoneJSON{}, LeftOut: r.LeftOut, Batch: r.Batch}
	if !byPosition {
		j.Consumer = &r.Consumer
		j.Order = []orderJSON{}
	}
	for _, m := range r.Done {
		var name any = m.ID
		if byPosition {
			name = m.Position
		}
		if r.DryRun {
			j.Chosen = append(j.Chosen, name)
		} else if j.Done = append(j.Done, name); len(m.Notes) > 0 {
			j.Order = append(j.Order, orderJSON{m.ID, m.Warning, m.Notes})
		}
	}
	for _, m := range r.Skipped {
		n := notDoneJSON{MessageID: m.ID, Error: m.Why.Text(p.Connection)}
		if byPosition {
			n.MessageID = nil
			n.Position = m.Position
		}
		j.NotDone = append(j.NotDone, n)
	}
	return j
}

func (p *Printer) changesText(r *operate.Changes, byPosition bool) {
	for _, m := range r.Skipped {
		p.Note("not done: %s", words.Safe(m.Why.Text(p.Connection)))
	}
	p.leftOut(r)
	if r.DryRun {
		p.warn(r.Warnings...)
		p.dryRun(r, byPosition)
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
		p.Say("%s: %s", r.Action, messages(len(r.Done)))
	}
	for _, m := range r.Done {
		switch {
		case r.All:
		case byPosition:
			p.Say("%d: %s", m.Position, r.Outcome)
		default:
			p.Say("%s: %s", words.ShellQuote(m.ID), r.Outcome)
		}
	}
	if r.DueFor != nil && len(r.Done) > 0 {
		p.Say("%s", whenHandled(r.PlannedAt, r.DueFor))
	}
	if r.Batch != "" {
		p.batch(r)
	}
	if r.Undo != nil {
		p.Say("undo: %s", p.line(*r.Undo))
	}
}

func (p *Printer) dryRun(r *operate.Changes, byPosition bool) {
	for _, m := range r.Done {
		if byPosition {
			p.Say("%d  %s", m.Position, words.ShellQuote(m.ID))
		} else {
			p.Say("%s  %s", words.ShellQuote(m.ID), m.Reason)
		}
		p.lastError(m.LastError)
		for _, n := range m.Notes {
			p.Say("    %s", words.Safe(n))
		}
	}
	p.Say("%s would change %s; nothing was changed", r.Action, messages(len(r.Done)))
}

func (p *Printer) leftOut(r *operate.Changes) {
	for _, reason := range slices.Sorted(maps.Keys(r.LeftOut)) {
		why, list := "may have taken effect already", operate.Run("dead list", r.Consumer).Set("--held-as", reason)
		switch {
		case reason == yekbar.ReasonUnknown:
			list = operate.Run("effects list", r.Consumer)
		case reasons.Of(reason).NoPayload:
			why = "can't be applied as they are"
		}
		p.warn(fmt.Sprintf("left out: %s held as %s, which %s. Look at each: %s", messages(r.LeftOut[reason]), reason, why, p.line(list)))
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
