package operate

import (
	"cmp"
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// These limit the causes that are kept in memory, and the bytes of their texts. Errors with random
// words can have as many causes as messages.
const (
	mostCauses     = 20_000
	mostCauseBytes = 16 << 20
)

// Causes has the causes of dead messages, the most frequent one first.
type Causes struct {
	Causes []*Cause `json:"causes"`
	// Others counts the messages that are in no cause, because there were too many
	// causes. Some of them may belong to a listed cause, whose count is then too low.
	Others int `json:"other_messages,omitempty"`
	// Some bugs make no dead message: a misspelt column costs no attempt, and a misspelt topic
	// fails in the outbox. These have the most frequent causes in a sample of such messages.
	Parked []*Cause `json:"parked_causes,omitempty"`
	Outbox []*Cause `json:"outbox_causes,omitempty"` // HeldAs is the state
	// Problems has failures such as an expired API key.
	Problems []Problem `json:"worker_problems,omitempty"`

	bytes int // of the texts in Causes
}

// A Cause counts the dead messages of a consumer that died of the same error.
type Cause struct {
	Messages int    `json:"messages"`
	Consumer string `json:"consumer"`
	HeldAs   string `json:"held_as"`
	Error    string `json:"error"`           // made by errortext.Pattern
	Cause    string `json:"cause"`           // made by errortext.ID
	Example  string `json:"example"`         // the message_id of the newest
	Topic    string `json:"topic,omitempty"` // of the newest, in the outbox
	Newest   string `json:"-"`               // the last error of the newest

	position int64 // of the newest
}

// Causes counts the dead messages of a consumer by their last error; "": of all.
func (o *Operator) Causes(ctx context.Context, consumer string) (Causes, error) {
	consumers, err := o.consumersNamed(ctx, consumer)
	if err != nil {
		return Causes{}, err
	}

	// The index of dead messages begins with the consumer, so each consumer is read by itself.
	all := Causes{Causes: []*Cause{}}
	known := map[causeKey]*Cause{}
	for _, c := range consumers {
		dead := storage.HeadFilter{HeldFilter: yekbar.HeldFilter{Consumer: c.Name, State: yekbar.StateDead}, OnlyCause: true}
		if err := o.eachFailure(ctx, dead, func(h *storage.Head) { all.count(h, known) }); err != nil {
			return Causes{}, err
		}
	}

	// This keeps all causes, and only sorts them.
	all.keep(len(all.Causes))

	all.Problems, err = o.workerProblems(ctx, consumer)
	if err != nil {
		return Causes{}, err
	}

	all.Parked, err = o.parkedCauses(ctx, consumer)
	if err == nil && consumer == "" {
		all.Outbox, err = o.OutboxCauses(ctx)
	}
	return all, err
}

// count adds a dead message to its cause. known is an index of all.Causes. The messages must come
// newest first, because the first message of a cause becomes its example.
func (all *Causes) count(h *storage.Head, known map[causeKey]*Cause) {
	text := lastError(&h.HeldMessage)
	key := causeKey{h.Consumer, h.Reason, errortext.Pattern(text)}
	if cause := known[key]; cause != nil {
		cause.Messages++
		return
	}

	// At the limit, the rarer half of the causes makes room.
	if len(known) == mostCauses || all.bytes > mostCauseBytes {
		for _, rare := range all.keep(len(known) / 2) {
			delete(known, causeKey{rare.Consumer, rare.HeldAs, rare.Error})
			all.bytes -= len(rare.Error) + len(rare.Newest)
		}
	}

	cause := &Cause{
		Messages: 1,
		Consumer: h.Consumer,
		HeldAs:   h.Reason,
		Error:    key.pattern,
		Cause:    errortext.ID(key.pattern),
		Example:  h.MessageID,
		Newest:   text,
		position: h.Position,
	}
	known[key] = cause
	all.Causes = append(all.Causes, cause)
	all.bytes += len(cause.Error) + len(cause.Newest)
}

// keep sorts the causes, and moves all but the first n to Others. It returns those.
func (all *Causes) keep(n int) (rare []*Cause) {
	slices.SortFunc(all.Causes, func(a, b *Cause) int {
		return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(b.position, a.position))
	})

	rare = all.Causes[n:]
	all.Causes = all.Causes[:n]
	for _, c := range rare {
		all.Others += c.Messages
	}
	return rare
}
