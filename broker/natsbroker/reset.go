package natsbroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/yekbar-go/yekbar/broker"
)

// The server delivers an unacknowledged message again only after AckWait, when newer messages have
// long overtaken it. A reset prevents that. It sends the consumer back to its oldest unacknowledged
// message, and numbers the deliveries from 1 again. Later messages that were acknowledged come again
// too, and their claims make them duplicates.
//
// So the owner has all messages in order for as long as its deliveries are numbered 1, 2, 3, and it
// keeps each of them until the acknowledgement. Such a series is called a run. A run is broken by a
// new pin, by a missing number, and by a delivery that is given back or lost. Then Receive returns
// nothing until a reset has begun the next run.

// endedRequestLasts is how long after its arrival a server with leaf nodes or gateways serves a
// request that has ended (defaultGatewayRecentSubExpiration), and a margin for the way there.
const endedRequestLasts = 2*time.Second + 250*time.Millisecond

// runState is the state of a source's current run.
type runState struct {
	begun atomic.Uint64 // how many runs have begun

	// deliveredBefore is the last sequence of the stream that any source may have got before the
	// last reset. It takes the place of the counts of deliveries, which a reset erases.
	deliveredBefore atomic.Uint64

	// pinnedBy is the sequence of the message that has brought the pin, if nobody has had that
	// message before. It is 0 once a run has begun. Source.receiving guards it.
	pinnedBy uint64

	// awaited says that the last reset has not begun a run yet. Source.receiving guards it.
	awaited bool

	mu     sync.Mutex // never use the pin while this is held, because the pin's end takes it
	next   uint64     // the number that the next delivery must have
	broken bool
}

var _ broker.Reassigned = (*Source)(nil)

// Assignments implements broker.Reassigned. With SourceConfig.SingleActive, it grows whenever the
// messages come again from the oldest unacknowledged one. It begins at 1, because a worker saves no
// positions for a source that has had no assignment.
func (s *Source) Assignments() uint64 { return 1 + s.run.begun.Load() }

// addToRun buffers a message of a pinned consumer, and notes whether it continues the run.
// s.receiving is locked.
func (s *Source) addToRun(m *nats.Msg, pinID string) {
	p := s.pin.Load()
	isNewPin := p == nil || p.id != pinID || pinID == ""
	if isNewPin {
		s.takePin(pinID)
	} else if p.Err() != nil {
		return // the message was on its way when the pin ended, and the next owner gets it again
	}

	s.run.mu.Lock()
	defer s.run.mu.Unlock()

	d := s.newDelivery(m)
	number := d.meta.Sequence.Consumer
	switch {
	case isNewPin:
		s.run.broken = true
		s.run.awaited = false
		s.run.pinnedBy = 0
		if !d.redelivered {
			s.run.pinnedBy = d.meta.Sequence.Stream
		}

	case number == 1:
		// Deliveries from before the reset may have arrived since, and have broken the run again.
		s.loseNewestFirst(broker.ErrLost)
		s.run.broken = false
		s.run.awaited = false
		s.run.pinnedBy = 0
		s.run.begun.Add(1)

	case number != s.run.next:
		s.run.broken = true
	}
	s.run.next = number + 1

	// A message comes again if the worker holds it for longer than AckWait; see keepPin.
	if d.redelivered {
		s.monitor.redeliveries.add(number)
		if s.holds(d.meta.Sequence.Stream) {
			return
		}
	}

	d.redelivered = d.redelivered || d.meta.Sequence.Stream <= s.run.deliveredBefore.Load()
	s.track(d, time.Time{}, 0)
	s.pull.buffered = append(s.pull.buffered, d)
}

// holds reports whether the message with this sequence of the stream has an unsettled delivery.
func (s *Source) holds(sequence uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for d := range s.unsettled {
		if d.meta.Sequence.Stream == sequence {
			return true
		}
	}
	return false
}

func (s *Source) runIsBroken() bool {
	s.run.mu.Lock()
	defer s.run.mu.Unlock()
	return s.run.broken
}

// expectRun is called after a reset. Any delivery but number 1 then needs another reset.
func (s *Source) expectRun() {
	s.run.mu.Lock()
	defer s.run.mu.Unlock()
	s.run.next = 1
	s.run.broken = false
	s.run.awaited = true
}

// breakRun has the next call of Receive reset the consumer. Until then, the deliveries that it has
// returned can still be settled.
func (s *Source) breakRun() {
	s.run.mu.Lock()
	defer s.run.mu.Unlock()
	s.run.broken = true
}

// loseRun ends all unsettled deliveries, and breaks the run.
func (s *Source) loseRun(why error) {
	s.run.mu.Lock()
	defer s.run.mu.Unlock()
	s.run.broken = true
	s.loseNewestFirst(why)
}

// loseNewestFirst ends all unsettled deliveries. In any other order, a handler could begin a message
// whose predecessor has just been lost.
func (s *Source) loseNewestFirst(why error) {
	unsettled := s.unsettledDeliveries()
	slices.SortFunc(unsettled, func(a, b *delivery) int {
		return cmp.Compare(b.meta.Sequence.Consumer, a.meta.Sequence.Consumer)
	})
	for _, d := range unsettled {
		d.Lose(why)
	}
}

// restoreOrder resets the consumer if this source is the owner, and its run is broken. If it
// returns nil, the buffered deliveries that are not lost are in order. s.receiving is locked.
func (s *Source) restoreOrder(ctx context.Context) error {
	p := s.heldPin()
	if p == nil {
		s.loseRun(broker.ErrLost)
		s.pull.usePin("")
		return nil
	}
	s.pull.usePin(p.id)
	if !s.runIsBroken() {
		return nil
	}

	s.loseRun(broker.ErrLost)
	if err := s.endRequestsForReset(ctx); err != nil {
		return err
	}

	// A reset erases the evidence of lost messages, so the consumer's state is read first.
	now, err := s.refresh(ctx)
	if err != nil {
		return asOutage(ctx, err)
	}
	if err := checkConsumer(s.config, now); err != nil {
		return err
	}

	// The pin has come with a message whose headers could not be read.
	if p.id == "" && s.gotLastDelivery(now) {
		p = s.takePin(now.pinID())
		s.pull.usePin(p.id)
	}

	// A reset would interrupt a new owner.
	if p.id == "" || p.id != now.pinID() {
		s.standBy()
		return nil
	}

	s.pull.discardArrived()
	s.pull.followLeader(now)
	if err := s.reset(ctx); err != nil {
		// A change of leader swallows the reset, and ends the pin.
		if later, why := s.refresh(ctx); why == nil && s.pull.followLeader(later) {
			s.standBy()
			return nil
		}
		return asOutage(ctx, problem(s.js, err, "consumer %q of the stream %q can't be reset", s.config.Durable, s.config.Stream))
	}
	s.expectRun()
	return nil
}

// standBy gives the pin up, and ends the requests that name it. s.receiving is locked.
func (s *Source) standBy() {
	s.losePin()
	s.pull.usePin("")
}

// endRequestsForReset ends all requests, so that nothing is delivered during a reset.
// s.receiving is locked.
func (s *Source) endRequestsForReset(ctx context.Context) error {
	s.pull.unsubscribe()
	if !s.run.awaited {
		return nil
	}

	// The last reset was in vain, probably because an ended request has taken its first delivery.
	// Without a pause, the same would happen after each reset.
	select {
	case <-time.After(time.Until(s.pull.lastRequest.Add(endedRequestLasts))):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// gotLastDelivery reports whether the server's pin has come with the last delivery to this source.
// Another source can only have got a pin with a later delivery.
func (s *Source) gotLastDelivery(now snapshot) bool {
	s.run.mu.Lock()
	defer s.run.mu.Unlock()
	isLast := now.consumer.Delivered.Consumer+1 == s.run.next
	return isLast && now.consumer.NumAckPending > 0 && now.pinID() != ""
}

// reset sends the consumer back to its oldest unacknowledged message.
func (s *Source) reset(ctx context.Context) error {
	ctx, cancel := withPatience(ctx, s.nc, callTimeout)
	defer cancel()

	// No snapshot may be taken meanwhile. The next one must be compared with a count of 0.
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	before := s.monitor.last.consumer
	after := *before
	after.Delivered.Consumer = 0
	s.monitor.last.consumer = &after
	s.monitor.possibleLoss = possibleLoss{}
	s.monitor.redeliveries.reset()

	// No handler has seen the message that has brought the pin, so it can't have caused a crash.
	delivered := before.Delivered.Stream
	if s.run.pinnedBy > 0 {
		delivered = s.run.pinnedBy - 1
	}
	s.run.deliveredBefore.Store(max(s.run.deliveredBefore.Load(), delivered))

	// A cluster can forget a consumer's start; see hasForgottenStart.
	if before.Config.OptStartSeq > 0 {
		first := max(before.AckFloor.Stream+1, before.Config.OptStartSeq)
		_, err := s.js.ResetConsumerToSequence(ctx, s.config.Stream, s.config.Durable, first)
		return err
	}
	_, err := s.js.ResetConsumer(ctx, s.config.Stream, s.config.Durable)
	return err
}

// asOutage makes the worker try again after a failed reset, unless the consumer is gone.
func asOutage(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case isMissing(err), errors.Is(err, broker.ErrOutage):
		return err
	}
	return fmt.Errorf("%w: %w", broker.ErrOutage, err)
}
