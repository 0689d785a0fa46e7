package operate

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/records/headstart"
)

// Discarded stands for the messages that were discarded and can still be restored.
const Discarded yekbar.State = "discarded"

// mostFailures is how many messages of a consumer Failures reads, by their state. Only the
// dead ones have an index in the order of their positions.
var mostFailures = map[yekbar.State]int{yekbar.StateDead: 20_000, yekbar.StateParked: 2000, Discarded: 1000}

// Failures has dead, parked or discarded messages by their cause.
type Failures struct {
	Now    time.Time
	Groups []*Group // the largest first
	// Cut names the consumers that have more messages than were read: by default the newest
	// 20,000 dead, 2,000 parked or 1,000 discarded ones.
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
	all, err := o.consumersNamed(ctx, consumer)
	if err != nil {
		return f, err
	}
	var groups grouping
	for _, c := range all {
		read := 0
		newest := yekbar.HeadFilter{HeldFilter: yekbar.HeldFilter{Consumer: c.Name, State: state, Limit: limit + 1}, Brief: true}
		err := o.eachFailure(ctx, newest, func(h *yekbar.Head) {
			read++
			if read > limit {
				f.Cut = append(f.Cut, c.Name)
				return
			}
			m := Failure{MessageID: h.MessageID, OrderingKey: h.Message.OrderingKey, Position: h.Position, At: h.At, Attempts: h.Attempts, Error: lastError(&h.HeldMessage)}
			if state == yekbar.StateParked {
				m.Due = headstart.ShownDue(&h.HeldMessage)
			}
			g := groups.of(h, m.Error)
			g.Messages = append(g.Messages, m)
		})
		if err != nil {
			return Failures{}, err
		}
	}
	f.Groups = groups.all
	slices.SortStableFunc(f.Groups, func(a, b *Group) int { return cmp.Compare(len(b.Messages), len(a.Messages)) })
	if state == Discarded { // they come in the order in which they were discarded
		for _, g := range f.Groups {
			slices.SortStableFunc(g.Messages, func(a, b Failure) int { return cmp.Compare(b.Position, a.Position) })
		}
	}
	f.Now, err = o.Now(ctx)
	return f, err
}

// eachFailure calls take for the messages of a filter, whose state may be Discarded.
func (o *Operator) eachFailure(ctx context.Context, f yekbar.HeadFilter, take func(*yekbar.Head)) error {
	if f.State == Discarded {
		all, err := o.survey.Discarded(ctx, f.Consumer, f.Limit)
		for _, h := range all {
			take(h)
		}
		return err
	}
	// The database reads the next page while take works on the last one.
	heads, done := make(chan *yekbar.Head, readAhead), make(chan any)
	go func() {
		defer func() {
			p := recover() // the caller may catch it; here it would end the program
			for range heads {
			}
			done <- p
		}()
		for h := range heads {
			take(h)
		}
	}()
	defer func() {
		close(heads)
		if p := <-done; p != nil {
			panic(p)
		}
	}()
	for h, err := range o.survey.Heads(ctx, f) {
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
	known map[[3]string]*Group
}

// of returns the group of a message with this last error. It doesn't add the message.
func (s *grouping) of(h *yekbar.Head, lastError string) *Group {
	key := [3]string{h.Consumer, h.Reason, errortext.Pattern(lastError)}
	g := s.known[key]
	if g == nil {
		if s.known == nil {
			s.known = map[[3]string]*Group{}
		}
		g = &Group{Consumer: h.Consumer, HeldAs: h.Reason, Cause: errortext.ID(key[2]), Pattern: key[2]}
		s.known[key], s.all = g, append(s.all, g)
	}
	return g
}
