package operate

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// An OutboxFilter selects messages of the outbox.
type OutboxFilter struct {
	Topic, Key string // "": any
	State      string // "": any
	After      int64  // the position at which the previous page ended; 0: begin
	Limit      int
}

// An OutboxList is a page of the outbox.
type OutboxList struct {
	Messages []Outgoing   `json:"messages"`
	Next     int64        `json:"next_after,omitempty"` // 0: this is the last page
	Filter   OutboxFilter `json:"-"`
	Now      time.Time    `json:"-"`
}

// Outgoing is a message of the outbox, without its payload.
type Outgoing struct {
	Position     int64             `json:"position"`
	ID           string            `json:"id"`
	Source       string            `json:"source"`
	Type         string            `json:"type"`
	Topic        string            `json:"topic"`
	OrderingKey  string            `json:"ordering_key"`
	State        outboxtable.State `json:"state"`
	Held         bool              `json:"held"`
	Attempts     int               `json:"attempts"`
	Errors       []string          `json:"errors"`
	ErrorStamps  []ErrorStamp      `json:"error_stamps"`
	AddedAt      Time              `json:"added_at"`
	DueAt        Time              `json:"due_at"`
	SentAt       Time              `json:"sent_at"`
	PayloadBytes int               `json:"payload_bytes"`

	ClaimID      string   `json:"-"` // the ID under which a consumer will claim it
	LastError    string   `json:"-"`
	StoredErrors []string `json:"-"`
}

func newOutgoing(r *outboxtable.Row) Outgoing {
	m := &r.Message
	texts, stamps := unstampAll(r.Errors)
	return Outgoing{
		Position: r.Position, ID: m.ID, Source: m.Source, Type: m.Type, Topic: m.Topic, OrderingKey: m.OrderingKey,
		State: r.State, Held: r.Held, Attempts: r.Attempts, Errors: texts, ErrorStamps: stamps,
		AddedAt: Time{r.AddedAt}, DueAt: Time{r.Due}, SentAt: Time{r.SentAt}, PayloadBytes: len(m.Payload),
		ClaimID: outboxID(m), LastError: last(r.Errors), StoredErrors: r.Errors,
	}
}

// OutboxList lists messages of the outbox, oldest first.
func (o *Operator) OutboxList(ctx context.Context, f OutboxFilter) (OutboxList, error) {
	list := OutboxList{Messages: []Outgoing{}, Filter: f}
	if err := checkPage(f.After, f.Limit); err != nil {
		return list, err
	}
	q := o.store.OutboxQueue()
	state := outboxtable.State(f.State)
	if !slices.Contains([]outboxtable.State{"", outboxtable.Waiting, outboxtable.Scheduled, outboxtable.Sent, outboxtable.Dead}, state) {
		return list, Refused("--state is %q; the states are waiting, scheduled, sent, dead", f.State)
	}
	for r, err := range q.Heads(ctx, outboxtable.Filter{Topic: f.Topic, OrderingKey: f.Key, State: state, After: f.After, Limit: f.Limit + 1}) {
		if err != nil {
			return list, err
		}
		m := newOutgoing(r)
		m.PayloadBytes = r.Size
		list.Messages = append(list.Messages, m)
	}
	list.Messages, list.Next = page(list.Messages, f.Limit, func(m Outgoing) int64 { return m.Position })
	var err error
	list.Now, err = o.Now(ctx)
	return list, err
}

// OutgoingDetails is a whole message of the outbox.
type OutgoingDetails struct {
	Outgoing
	Subject string   `json:"subject"`
	Time    Time     `json:"time"`
	Headers []Header `json:"headers"`
	Payload Bytes    `json:"payload"`

	Message *yekbar.Message `json:"-"`
	Now     time.Time       `json:"-"`
}

// OutboxShow returns the message at a position of the outbox.
func (o *Operator) OutboxShow(ctx context.Context, position int64) (*OutgoingDetails, error) {
	q := o.store.OutboxQueue()
	r, err := outboxRow(ctx, q, position)
	if err != nil {
		return nil, err
	}
	m := &r.Message
	now, err := o.Now(ctx)
	return &OutgoingDetails{newOutgoing(r), m.Subject, Time{m.Time}, newHeaders(m.Header), m.Payload, m, now}, err
}

// OutboxStats has the numbers of outboxtable.Stats.
type OutboxStats struct {
	Waiting   int64   `json:"waiting"`
	Retrying  int64   `json:"retrying"`
	Scheduled int64   `json:"scheduled"` // without the retrying ones
	Dead      int64   `json:"dead"`
	HeldKeys  int64   `json:"held_keys"`
	Oldest    Seconds `json:"oldest_seconds"`
	Relays    int     `json:"relays"`

	// These say that there are more than were counted.
	MoreWaiting   bool `json:"more_waiting,omitempty"`
	MoreRetrying  bool `json:"more_retrying,omitempty"`
	MoreScheduled bool `json:"more_scheduled,omitempty"`
	MoreDead      bool `json:"more_dead,omitempty"`
	MoreHeldKeys  bool `json:"more_held_keys,omitempty"`

	Blocked // CountOutbox leaves it out
}

// Stuck reports whether messages wait although no relay runs.
func (s OutboxStats) Stuck() bool { return s.Waiting > 0 && s.Relays == 0 }

// OutboxStats counts the messages of the outbox, and the relays that run.
func (o *Operator) OutboxStats(ctx context.Context) (OutboxStats, error) {
	return o.countOutbox(ctx, o.store.OutboxQueue(), 0, 0)
}

// CountOutbox stops each count at limit. A limit of 0 is none.
func CountOutbox(ctx context.Context, q outboxtable.Queue, limit int64) (OutboxStats, error) {
	var s outboxtable.Stats
	var err error
	if limit > 0 {
		s, err = q.StatsUpTo(ctx, int(limit)+1)
	} else {
		s, err = q.Stats(ctx)
		limit = math.MaxInt64
	}

	// The retrying rows are counted among the scheduled ones, so both counts stop together.
	moreLater := s.Scheduled > limit
	return OutboxStats{
		Waiting: min(s.Waiting, limit), MoreWaiting: s.Waiting > limit,
		Retrying: min(s.Retrying, limit), MoreRetrying: moreLater && s.Retrying > 0,
		Scheduled: min(s.Scheduled-s.Retrying, limit), MoreScheduled: moreLater,
		Dead: min(s.Dead, limit), MoreDead: s.Dead > limit,
		HeldKeys: min(s.HeldKeys, limit), MoreHeldKeys: s.HeldKeys > limit,
		Oldest: Seconds(s.Oldest), Relays: s.Relays,
	}, err
}

// outboxRow returns the message at a position, or ErrNotFound.
func outboxRow(ctx context.Context, q outboxtable.Queue, position int64) (*outboxtable.Row, error) {
	for r, err := range q.Rows(ctx, outboxtable.Filter{After: position - 1, Limit: 1}) {
		if err != nil || r.Position == position {
			return r, err
		}
	}
	return nil, NotFound("no message has position %d: maybe it was sent or discarded; ", position).Then(Mention("outbox list"), " prints the positions")
}

// outboxID returns the ID under which a consumer will claim the message.
func outboxID(m *yekbar.Message) string {
	id, err := m.Identity()
	if err != nil {
		return m.ID
	}
	return id
}
