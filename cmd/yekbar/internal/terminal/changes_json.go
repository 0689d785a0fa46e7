package terminal

import (
	"bytes"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// changesJSON names each message by its ID or by its position.
type changesJSON struct {
	Action      string        `json:"action"`
	Consumer    *string       `json:"consumer,omitzero"`
	By          string        `json:"by"`
	Reason      string        `json:"reason"`
	DryRun      bool          `json:"dry_run,omitempty"`
	Chosen      []any         `json:"chosen,omitempty"`
	Done        []any         `json:"done,omitzero"`
	NotDone     []notDoneJSON `json:"not_done"`
	MoreNotDone int           `json:"more_not_done,omitempty"`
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

// changesObject prints the result if it must be JSON, and reports whether it did. progress may be nil.
func (p *Printer) changesObject(r *operate.Changes, progress *operate.Batch) bool {
	if !p.JSON {
		return false
	}
	j := p.changesJSON(r)
	j.Progress = progress
	if !p.listIsOpen {
		return p.Object(j)
	}

	// The other fields follow the list that listJSON has begun.
	p.listJSON(r)
	p.listIsOpen = false
	j.Chosen = nil
	if !r.DryRun {
		j.Done = nil
	}
	p.Say("],%s}", p.insideOf(j))
	return true
}

// listJSON adds the messages of r.Done to the list with which a large result begins.
func (p *Printer) listJSON(r *operate.Changes) {
	before := `{"done":[`
	switch {
	case p.listIsOpen:
		before = ","
	case r.DryRun:
		before = `{"chosen":[`
	}
	p.listIsOpen = true

	_, err := p.Out.Write(append([]byte(before), p.insideOf(namesOfDone(r))...))
	p.keep(err)
}

// insideOf returns the JSON of a list or an object, without its outer brackets.
func (p *Printer) insideOf(v any) []byte {
	var b bytes.Buffer
	if err := WriteJSON(&b, v); err != nil {
		p.keep(err)
		return nil
	}
	text := bytes.TrimSpace(b.Bytes())
	return text[1 : len(text)-1]
}

func namesOfDone(r *operate.Changes) []any {
	names := make([]any, len(r.Done))
	for i, m := range r.Done {
		names[i] = m.ID
		if byPosition(r) {
			names[i] = m.Position
		}
	}
	return names
}

func (p *Printer) changesJSON(r *operate.Changes) changesJSON {
	j := changesJSON{
		Action: r.Action, By: r.By, Reason: r.Reason, DryRun: r.DryRun, LeftOut: r.LeftOut, Batch: r.Batch,
		Done: []any{}, NotDone: []notDoneJSON{}, MoreNotDone: r.NotChanged - len(r.Skipped),
	}
	if !byPosition(r) {
		j.Consumer = &r.Consumer
		j.Order = []orderJSON{}
	}

	if r.DryRun {
		j.Chosen = namesOfDone(r)
	} else {
		j.Done = namesOfDone(r)
	}
	for _, m := range r.Done {
		if !r.DryRun && len(m.Notes) > 0 {
			j.Order = append(j.Order, orderJSON{m.ID, m.Warning, m.Notes})
		}
	}

	for _, m := range r.Skipped {
		n := notDoneJSON{MessageID: m.ID, Error: m.Why.Text(p.Connection)}
		if byPosition(r) {
			n.MessageID = nil
			n.Position = m.Position
		}
		j.NotDone = append(j.NotDone, n)
	}
	return j
}
