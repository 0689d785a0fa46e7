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

// Discarded stands for the messages that were discarded and can still be restored.
const Discarded yekbar.State = "discarded"

// mostFailures is how many messages of a consumer Failures reads, by their state. Only the
// dead ones have an index in the order of their positions.
var mostFailures = map[yekbar.State]int{yekbar.StateDead: 20_000, yekbar.StateParked: 2000, Discarded: 1000}

// mostFailureBytes is how many bytes of errors Failures keeps for a consumer.
const mostFailureBytes = 16 << 20

// Failures has dead, parked or discarded messages by their cause.
type Failures struct {
	Now    time.Time
	Groups []*Group // the largest first
	// Cut names the consumers that have more messages than were read: by default the newest
	// 20,000 dead, 2,000 parked or 1,000 discarded ones, or fewer if their errors are long.
	Cut []string
}

// A Group has the messages of a consumer with the same reason and cause. A Choice with
// its Consumer, HeldAs and Cause selects exactly these.
type Group struct {
	Consumer, HeldAs string
	Cause            string    // see errortext.ID
	Pattern          string    // see errortext.Pattern
	Messages         []Failure // the newest position first
}

// A Failure is a message of a Group.
type Failure struct {
	MessageID, OrderingKey string
	Position               int64
	At                     time.Time // when it was held, or discarded
	Due                    time.Time // only if it is parked
	Attempts               int
	Error                  string // the last one; see errorsOf
}

// Failures groups the messages of a consumer by their last error; "": of all. state is
// yekbar.StateDead, yekbar.StateParked or Discarded. It reads the newest messages of each
// consumer, up to limit; 0: see Failures.Cut.
func (o *Operator) Failures(ctx context.Context, state yekbar.State, consumer string, limit int) (f Failures, err error) {
	if mostFailures[state] == 0 {
		return f, Refused("the state is %q; the states are dead, parked, discarded", state)
	}
	limit = cmp.Or(limit, mostFailures[state])

	consumers, err := o.consumersNamed(ctx, consumer)
	if err != nil {
		return f, err
	}

	var groups grouping
	for _, c := range consumers {
		// One message beyond the limit shows that the consumer has more.
		newest := storage.HeadFilter{HeldFilter: yekbar.HeldFilter{Consumer: c.Name, State: state, Limit: limit + 1}, Brief: true}
		kept, bytes, isCut := 0, 0, false
		err := o.eachFailure(ctx, newest, func(h *storage.Head) {
			if kept == limit || bytes > mostFailureBytes {
				isCut = true
				return
			}

			m := newFailure(h, state)
			kept++
			bytes += len(m.Error)
			g := groups.of(h, m.Error)
			g.Messages = append(g.Messages, m)
		})
		if err != nil {
			return Failures{}, err
		}
		if isCut {
			f.Cut = append(f.Cut, c.Name)
		}
	}

	f.Groups = groups.all
	slices.SortStableFunc(f.Groups, func(a, b *Group) int { return cmp.Compare(len(b.Messages), len(a.Messages)) })

	// The store lists discarded messages by the time of their discard, and not by position.
	if state == Discarded {
		for _, g := range f.Groups {
			slices.SortStableFunc(g.Messages, func(a, b Failure) int { return cmp.Compare(b.Position, a.Position) })
		}
	}

	f.Now, err = o.Now(ctx)
	return f, err
}

func newFailure(h *storage.Head, state yekbar.State) Failure {
	m := Failure{
		MessageID:   h.MessageID,
		OrderingKey: h.Message.OrderingKey,
		Position:    h.Position,
		At:          h.At,
		Attempts:    h.Attempts,
		Error:       lastError(&h.HeldMessage),
	}
	if state == yekbar.StateParked {
		m.Due = headstart.ShownDue(&h.HeldMessage)
	}
	return m
}

// eachFailure calls take for the messages of a filter, whose state may be Discarded. take may run
// in another goroutine, but one call at a time, and only until eachFailure returns.
func (o *Operator) eachFailure(ctx context.Context, f storage.HeadFilter, take func(*storage.Head)) error {
	if f.State == Discarded {
		all, err := o.store.Discarded(ctx, f.Consumer, f.Limit)
		for _, h := range all {
			take(h)
		}
		return err
	}

	// take gets a goroutine, so that the database can read the next page meanwhile.
	heads := make(chan *storage.Head, readAhead)
	panicked := make(chan any)
	go func() {
		// A panic in this goroutine would end the program. So it is handed to the caller's
		// goroutine, where it may be recovered.
		defer func() {
			p := recover()
			for range heads {
				// The loop that sends them must not block.
			}
			panicked <- p
		}()

		for h := range heads {
			take(h)
		}
	}()

	defer func() {
		close(heads)
		if p := <-panicked; p != nil {
			panic(p)
		}
	}()

	for h, err := range o.store.Heads(ctx, f) {
		if err != nil {
			return err
		}
		heads <- h
	}
	return nil
}

// readAhead is more than a page of a store's heads.
const readAhead = 4096

// A grouping finds the groups of messages.
type grouping struct {
	all   []*Group // in the order in which they were found
	known map[causeKey]*Group
}

// A causeKey has what the messages of a Group or a Cause have in common.
type causeKey struct{ consumer, reason, pattern string }

// of returns the group of a message with this last error. It doesn't add the message.
func (s *grouping) of(h *storage.Head, lastError string) *Group {
	key := causeKey{h.Consumer, h.Reason, errortext.Pattern(lastError)}
	if g := s.known[key]; g != nil {
		return g
	}

	if s.known == nil {
		s.known = map[causeKey]*Group{}
	}
	g := &Group{Consumer: h.Consumer, HeldAs: h.Reason, Cause: errortext.ID(key.pattern), Pattern: key.pattern}
	s.known[key] = g
	s.all = append(s.all, g)
	return g
}
