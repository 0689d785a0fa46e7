package operate

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/records/headstart"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A ListFilter selects parked or dead messages, or entries of the audit log.
type ListFilter struct {
	Consumer string // "": all
	HeldAs   string // the reason; "": any
	Error    string // text of the last error, see errortext.Matches; "": any
	Cause    string // see errortext.ID; "": any
	After    int64  // the position at which the previous page ended; 0: begin
	Limit    int

	// These are for the audit log only.
	MessageID string // "": any
	Batch     string // "": any
	NoDetail  bool   // leave out the details, which can be copies of payloads
}

// Command returns a command with the flags that select the same messages.
func (f ListFilter) Command(name string) Command {
	return Run(name, f.Consumer).Set("--held-as", f.HeldAs).Set("--error", f.Error).Set("--cause", f.Cause)
}

// A HeldList is a page of parked or dead messages.
type HeldList struct {
	Messages []Held       `json:"messages"`
	Next     int64        `json:"next_after,omitempty"` // 0: this is the last page
	State    yekbar.State `json:"-"`
	Filter   ListFilter   `json:"-"`
	Now      time.Time    `json:"-"`
}

// Held is a parked or dead message. It has no payload, so that a page of large messages
// needs little memory.
type Held struct {
	Consumer     string       `json:"consumer"`
	MessageID    string       `json:"message_id"`
	State        yekbar.State `json:"state"`
	Reason       string       `json:"reason"`
	Attempts     int          `json:"attempts"`
	Errors       []string     `json:"errors"`
	ErrorStamps  []ErrorStamp `json:"error_stamps"`
	HeldAt       Time         `json:"held_at"`
	DueAt        Time         `json:"due_at,omitzero"` // only if it is parked
	Position     int64        `json:"position"`
	Ordered      bool         `json:"ordered"`
	OrderingKey  string       `json:"ordering_key"`
	Topic        string       `json:"topic"`
	PayloadBytes int          `json:"payload_bytes"`

	LastError string `json:"-"` // see errorsOf
}

func newHeld(h *storage.Head) Held {
	m := Held{
		Consumer: h.Consumer, MessageID: h.MessageID, State: h.State, Reason: h.Reason, Attempts: h.Attempts,
		HeldAt: Time{h.At}, Position: h.Position, Ordered: h.Ordered, OrderingKey: h.Message.OrderingKey, Topic: h.Message.Topic,
		PayloadBytes: h.PayloadBytes, LastError: lastError(&h.HeldMessage),
	}
	m.Errors, m.ErrorStamps = unstampAll(h.Errors)
	if h.State == yekbar.StateParked {
		m.DueAt = Time{headstart.ShownDue(&h.HeldMessage)}
	}
	return m
}

// List lists parked or dead messages, newest first.
func (o *Operator) List(ctx context.Context, state yekbar.State, f ListFilter) (list HeldList, err error) {
	list = HeldList{Messages: []Held{}, State: state, Filter: f}
	if err := cmp.Or(checkPage(f.After, f.Limit), checkReason(f.HeldAs)); err != nil {
		return list, err
	}

	// One read with the empty name covers all consumers. But the index of dead messages begins
	// with the consumer, so for these each consumer is read by itself.
	consumers := []yekbar.ConsumerStatus{{}}
	if state == yekbar.StateDead || f.Consumer != "" {
		consumers, err = o.consumersNamed(ctx, f.Consumer)
		if err != nil {
			return list, err
		}
	}

	for _, c := range consumers {
		if err := o.mergeHeld(ctx, c.Name, &list); err != nil {
			return list, err
		}
	}

	list.Messages, list.Next = page(list.Messages, f.Limit, func(m Held) int64 { return m.Position })
	list.Now, err = o.Now(ctx)
	return list, err
}

// mergeHeld sorts the messages of a consumer into a list, newest first. The list keeps one message
// more than its limit, which shows that another page follows.
func (o *Operator) mergeHeld(ctx context.Context, consumer string, list *HeldList) error {
	f := list.Filter
	held := yekbar.HeldFilter{Consumer: consumer, Reason: f.HeldAs, State: list.State, After: f.After}

	// The store can't filter by error or cause. With such a filter, it must not stop at the limit.
	if f.Error == "" && f.Cause == "" {
		held.Limit = f.Limit + 1
	}

	newestFirst := func(m Held, position int64) int { return cmp.Compare(position, m.Position) }
	for h, err := range o.store.Heads(ctx, storage.HeadFilter{HeldFilter: held}) {
		if err != nil {
			return err
		}

		m := newHeld(h)
		index, _ := slices.BinarySearchFunc(list.Messages, h.Position, newestFirst)
		if errortext.Matches(m.LastError, f.Error) && errortext.HasCause(m.LastError, f.Cause) {
			list.Messages = slices.Insert(list.Messages, index, m)
			list.Messages = list.Messages[:min(len(list.Messages), f.Limit+1)]
		}

		// The list is full, and the consumer's other messages are older than the page.
		if index >= f.Limit && len(list.Messages) > f.Limit {
			break
		}
	}
	return nil
}
