package operate

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
	"github.com/yekbar-go/yekbar/outbox"
)

// An OutboxFilter selects messages of the outbox.
type OutboxFilter struct {
	Topic, Key string // "": any
	State      string // "": any
	After      int64  // the position at which the previous page ended; 0: begin
	Limit      int
}

type outboxListJSON struct {
	Messages []outboxJSON `json:"messages"`
	Next     int64        `json:"next_after,omitempty"`
}

type outboxJSON struct {
	Position     int64        `json:"position"`
	ID           string       `json:"id"`
	Source       string       `json:"source"`
	Type         string       `json:"type"`
	Topic        string       `json:"topic"`
	OrderingKey  string       `json:"ordering_key"`
	State        outbox.State `json:"state"`
	Held         bool         `json:"held"`
	Attempts     int          `json:"attempts"`
	Errors       []string     `json:"errors"`
	AddedAt      *time.Time   `json:"added_at"`
	DueAt        *time.Time   `json:"due_at"`
	SentAt       *time.Time   `json:"sent_at"`
	PayloadBytes int          `json:"payload_bytes"`
}

func newOutboxJSON(r *outbox.Row) outboxJSON {
	m := &r.Message
	j := outboxJSON{
		Position: r.Position, ID: m.ID, Source: m.Source, Type: m.Type, Topic: m.Topic, OrderingKey: m.OrderingKey,
		State: r.State, Held: r.Held, Attempts: r.Attempts, Errors: r.Errors,
		AddedAt: timeJSON(r.AddedAt), DueAt: timeJSON(r.Due), SentAt: timeJSON(r.SentAt), PayloadBytes: len(m.Payload),
	}
	if j.Errors == nil {
		j.Errors = []string{}
	}
	return j
}

// OutboxList lists messages of the outbox, oldest first.
func (o *Operator) OutboxList(ctx context.Context, f OutboxFilter) error {
	q, err := o.outboxOperator()
	if err != nil {
		return err
	}
	switch s := outbox.State(f.State); s {
	case "", outbox.Waiting, outbox.Sent, outbox.Dead:
	default:
		return &UsageError{fmt.Sprintf("--state is %q; the states are waiting, sent, dead", f.State)}
	}
	var rows []*outbox.Row
	list := outboxListJSON{Messages: []outboxJSON{}}
	filter := outbox.Filter{Topic: f.Topic, OrderingKey: f.Key, State: outbox.State(f.State), After: f.After, Limit: f.Limit + 1}
	for r, err := range q.Rows(ctx, filter) {
		if err != nil {
			return err
		}
		list.Messages = append(list.Messages, newOutboxJSON(r))
		light := *r
		light.Message.Payload = nil // a page of large messages needs little memory
		rows = append(rows, &light)
	}
	if len(rows) > f.Limit {
		rows, list.Messages = rows[:f.Limit], list.Messages[:f.Limit]
		list.Next = rows[f.Limit-1].Position
	}
	if o.JSON {
		return o.printJSON(list)
	}
	return o.outboxListText(ctx, f, rows, list.Next)
}

func (o *Operator) outboxListText(ctx context.Context, f OutboxFilter, rows []*outbox.Row, next int64) error {
	if len(rows) == 0 {
		what := "no messages"
		if f.State != "" {
			what = "no " + f.State + " messages"
		}
		if f.After > 0 {
			what += " after position " + strconv.FormatInt(f.After, 10)
		}
		return o.say("%s", what)
	}
	now, err := o.Now(ctx)
	if err != nil {
		return err
	}
	for _, r := range rows {
		if err := o.say("%d  %s", r.Position, words.ShellQuote(outboxID(&r.Message))); err != nil {
			return err
		}
		about := fmt.Sprintf("%s, added %s ago, %s, topic %s", outboxStateText(now, r), words.Age(now, r.AddedAt), words.Plural(r.Attempts, "failed attempt", "failed attempts"), words.Safe(r.Message.Topic))
		if k := r.Message.OrderingKey; k != "" {
			about += ", key " + words.Safe(k)
		}
		if err := o.say("    %s", o.cut(about, 4)); err != nil {
			return err
		}
		if n := len(r.Errors); n > 0 {
			if err := o.say("    %s", o.cut(innermostFirst(r.Errors[n-1]), 4)); err != nil {
				return err
			}
		}
	}
	if next == 0 {
		return nil
	}
	parts := []string{"outbox", "list"}
	for _, flag := range []struct{ name, value string }{{"--topic", f.Topic}, {"--key", f.Key}, {"--state", f.State}} {
		if flag.value != "" {
			parts = append(parts, flag.name, flag.value)
		}
	}
	parts = append(parts, "--limit", strconv.Itoa(f.Limit), "--after", strconv.FormatInt(next, 10))
	return o.say("\nnext: %s", o.command(parts...))
}

type outboxShowJSON struct {
	outboxJSON
	Subject string       `json:"subject"`
	Time    *time.Time   `json:"time"`
	Headers []headerJSON `json:"headers"`
	Payload *bytesJSON   `json:"payload"`
}

// OutboxShow prints a message of the outbox. raw has the same meaning as in Show.
func (o *Operator) OutboxShow(ctx context.Context, position int64, raw string) error {
	q, err := o.outboxOperator()
	if err != nil {
		return err
	}
	r, err := outboxRow(ctx, q, position)
	if err != nil {
		return err
	}
	m := &r.Message
	if done, err := o.writeFile("--raw", raw, m.Payload); done || err != nil {
		return err
	}
	if o.JSON {
		return o.printJSON(outboxShowJSON{newOutboxJSON(r), m.Subject, timeJSON(m.Time), newHeadersJSON(m.Header), newBytesJSON(m.Payload)})
	}
	if err := o.outboxFields(ctx, r); err != nil {
		return err
	}
	if r.State != outbox.Sent {
		if err := o.field("send now", o.command("outbox", "retry", strconv.FormatInt(position, 10), "--reason", "TEXT")); err != nil {
			return err
		}
	}
	return o.payload("payload", m.Payload, raw, "--raw FILE")
}

func (o *Operator) outboxFields(ctx context.Context, r *outbox.Row) error {
	now, err := o.Now(ctx)
	if err != nil {
		return err
	}
	f := &fields{}
	f.addf("position", "%d", r.Position)
	f.add("state", outboxStateText(now, r))
	f.addf("added", "%s (%s ago)", words.Time(r.AddedAt), words.Age(now, r.AddedAt))
	if !r.SentAt.IsZero() {
		f.addf("sent", "%s (%s ago)", words.Time(r.SentAt), words.Age(now, r.SentAt))
	}
	f.addf("attempts", "%d failed", r.Attempts)
	f.addErrors(r.Attempts, r.Errors)
	f.addMessage(&r.Message)
	return f.write(o.Out)
}

func (o *Operator) outboxQueue() (outbox.Queue, error) {
	b, err := find[outbox.Backend](o, "has no outbox")
	if err != nil {
		return nil, err
	}
	return b.OutboxQueue(), nil
}

func (o *Operator) outboxOperator() (outbox.OperatorQueue, error) {
	q, err := o.outboxQueue()
	if err != nil {
		return nil, err
	}
	operator, ok := q.(outbox.OperatorQueue)
	if !ok {
		return nil, fmt.Errorf("%w: this store's outbox doesn't support operators", yekbar.ErrUnsupported)
	}
	return operator, nil
}

// outboxRow returns the message at a position, or a *NotFoundError.
func outboxRow(ctx context.Context, q outbox.OperatorQueue, position int64) (*outbox.Row, error) {
	for r, err := range q.Rows(ctx, outbox.Filter{After: position - 1, Limit: 1}) {
		if err != nil {
			return nil, err
		}
		if r.Position == position {
			return r, nil
		}
	}
	return nil, notFound("no message has position %d: maybe it was sent or discarded; yekbar outbox list prints the positions", position)
}

// outboxID returns the ID under which a consumer will claim the message.
func outboxID(m *yekbar.Message) string {
	id, err := m.Identity()
	if err != nil {
		return m.ID
	}
	return id
}

func outboxStateText(now time.Time, r *outbox.Row) string {
	switch {
	case r.State != outbox.Waiting:
		return string(r.State)
	case r.Held && r.Due.IsZero():
		return "waiting for a person's decision on an earlier message of its key"
	case r.Held:
		return "waiting for an earlier message of its key, " + dueText(now, r.Due)
	case r.Due.After(now):
		return "waiting, " + dueText(now, r.Due)
	}
	return "waiting"
}
