package operate

import (
	"cmp"
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
)

// mostCauses is how many causes are kept in memory. Errors with random words can have as
// many causes as messages.
const mostCauses = 20_000

// Causes has the causes of dead messages, the most frequent one first.
type Causes struct {
	Causes []*Cause `json:"causes"`
	// Others counts the messages that are in no cause, because there were more than
	// mostCauses. Some of them may belong to a listed cause, whose count is then too low.
	Others int `json:"other_messages,omitempty"`
	// Some bugs make no dead message: a misspelt column costs no attempt, and a misspelt topic
	// fails in the outbox. These have the most frequent causes in a sample of such messages.
	Parked []*Cause `json:"parked_causes,omitempty"`
	Outbox []*Cause `json:"outbox_causes,omitempty"` // HeldAs is the state
	// Problems has failures such as an expired API key.
	Problems []Problem `json:"worker_problems,omitempty"`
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
	all, known := Causes{Causes: []*Cause{}}, map[[3]string]*Cause{}
	count := func(h *yekbar.Head) {
		text := lastError(&h.HeldMessage)
		key := [3]string{h.Consumer, h.Reason, errortext.Pattern(text)}
		c := known[key]
		if c == nil {
			if len(known) == mostCauses {
				for _, rare := range all.keep(mostCauses / 2) {
					delete(known, [3]string{rare.Consumer, rare.HeldAs, rare.Error})
				}
			}
			c = &Cause{Consumer: h.Consumer, HeldAs: h.Reason, Error: key[2], Cause: errortext.ID(key[2]), Example: h.MessageID, Newest: text, position: h.Position}
			known[key], all.Causes = c, append(all.Causes, c)
		}
		c.Messages++
	}
	for _, c := range consumers { // the index of dead messages begins with the consumer
		f := yekbar.HeadFilter{HeldFilter: yekbar.HeldFilter{Consumer: c.Name, State: yekbar.StateDead}, OnlyCause: true}
		if err := o.eachFailure(ctx, f, count); err != nil {
			return Causes{}, err
		}
	}
	all.keep(len(all.Causes))
	if all.Problems, err = o.workerProblems(ctx, consumer); err != nil {
		return Causes{}, err
	}
	all.Parked, err = o.parkedCauses(ctx, consumer)
	if err == nil && consumer == "" {
		all.Outbox, err = o.OutboxCauses(ctx)
	}
	return all, err
}

// keep sorts the causes, and moves all but the first n to Others. It returns those.
func (all *Causes) keep(n int) (rare []*Cause) {
	slices.SortFunc(all.Causes, func(a, b *Cause) int {
		return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(b.position, a.position))
	})
	all.Causes, rare = all.Causes[:n], all.Causes[n:]
	for _, c := range rare {
		all.Others += c.Messages
	}
	return rare
}
