package rabbitbroker

import (
	"context"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/broker"
)

// idleAfter is how long after the last Receive the source counts as idle. See stopFlowIfIdle.
const idleAfter = 50 * time.Millisecond

// Receive waits for a message, then also returns those that have already arrived,
// up to limit. Only one call runs at a time; others wait.
func (s *Source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/broker/rabbitbroker: Receive with limit %d: at least 1 is needed", limit)
	}

	select {
	case <-s.token:
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-s.ctx.Done():
		return nil, broker.ErrClosed
	}
	mustStopFlow := false
	defer func() {
		if mustStopFlow {
			go s.stopFlowAndEndReceive()
		} else {
			s.endReceive()
		}
	}()

	// Close ends this call too.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopWatchingClose := context.AfterFunc(s.ctx, cancel)
	defer stopWatchingClose()

	received, err := s.receive(ctx, limit)
	switch {
	case err == nil:
		deliveries := make([]broker.Delivery, len(received))
		for i, d := range received {
			deliveries[i] = d
		}
		return deliveries, nil

	case s.ctx.Err() != nil:
		return nil, broker.ErrClosed

	case ctx.Err() != nil:
		// The caller has given up, so nobody waits for further messages.
		if s.channel != nil && !s.hasFixedConsumer() {
			s.cancelling.Store(true)
			mustStopFlow = true
		}
		return nil, ctx.Err()

	default:
		return nil, err
	}
}

// endReceive releases the token that Receive has taken.
func (s *Source) endReceive() {
	s.lastReceive = time.Now()
	s.token <- struct{}{}
}

// stopFlowAndEndReceive inherits the token from a Receive whose context has ended. So that call
// returns without waiting for the server, and the next call waits until the flow has stopped.
func (s *Source) stopFlowAndEndReceive() {
	defer s.endReceive()
	defer s.cancelling.Store(false)

	// This fails only if the channel is gone, and the consumer with it.
	_ = s.channel.stopFlow()
}

// receive returns at least one delivery, or an error. The caller holds the token.
func (s *Source) receive(ctx context.Context, limit int) ([]*delivery, error) {
	for {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := s.ensureChannel(ctx); err != nil {
			return nil, err
		}
		ch := s.channel

		// If stopping the flow fails, the channel is gone. The next round deals with that.
		if ch.prefetchIsTooLarge(limit) {
			if err := ch.stopFlow(); err != nil {
				continue
			}
		}

		if deliveries := ch.takeArrived(limit); len(deliveries) > 0 {
			return deliveries, nil
		}

		askAgainIn, err := s.ask(limit)
		if err != nil {
			// Without a reply code the server has refused nothing: the channel was lost meanwhile.
			if ch.isLost() && replyCode(err) == 0 {
				continue
			}
			return nil, s.consumeProblem(err)
		}
		s.queueFound = true
		s.couldRead = true

		// Asking fills the buffer if it fetches messages, or cancels an older consumer.
		if ch.hasBuffered() || ch.isLost() {
			continue
		}

		// A source without a consumer stands by, or fetches. The server pushes nothing to it.
		if ch.consumer == nil {
			ch.pause(ctx, askAgainIn)
			continue
		}

		if deliveries := ch.waitForMessage(ctx, limit); len(deliveries) > 0 {
			return deliveries, nil
		}
	}
}

// ask asks the server for messages in the way that suits the queue. If the channel has no
// consumer afterwards, the caller must repeat the call after askAgainIn.
func (s *Source) ask(limit int) (askAgainIn time.Duration, err error) {
	ch := s.channel
	if ch.consumer != nil {
		return 0, ch.ensureConsumer(limit)
	}

	// While the source had no consumer, somebody may have replaced the queue unnoticed.
	if err := s.refreshQueue(); err != nil {
		return 0, err
	}

	queue := s.settings()
	switch {
	case queue.autoDelete:
		return ch.askAutoDelete(limit)
	case s.needsOrder() && !queue.singleActive():
		return ch.askAlone(limit)
	default:
		return 0, ch.ensureConsumer(limit)
	}
}

// consumeProblem explains why asking for messages has failed.
func (s *Source) consumeProblem(err error) error {
	if replyCode(err) == amqp.NotFound {
		return s.queueProblem(err)
	}

	in := s.phase()
	if replyCode(err) == amqp.AccessRefused {
		// The server has the same code for a missing right and for a queue in exclusive use.
		// askType returns a type only if the user has the right.
		if queueType, _ := s.conn.askType(s.config.Queue); queueType == Classic {
			err = fmt.Errorf("%w; if another program is the queue's exclusive consumer, stop it first (rabbitmqctl list_consumers)", err)
		}

		// A user can open the source without the right to read the queue. If reading has never
		// worked, the refusal is no outage: a person must change something.
		if !s.couldRead {
			in = starting
		}
	}
	return problem(err, in, "consuming from the queue %q", s.config.Queue)
}

// GiveBackBuffer implements broker.Buffering. It also cancels the consumer, which would get
// the messages again. With SingleActive it does nothing.
func (s *Source) GiveBackBuffer() {
	select {
	case <-s.token:
	default:
		return
	}
	defer func() { s.token <- struct{}{} }()

	if s.channel == nil || s.hasFixedConsumer() {
		return
	}

	// If stopping the flow fails, the channel is gone, which has given the messages back.
	if err := s.channel.stopFlow(); err == nil {
		s.channel.giveBackBuffer()
	}
}

// stopFlowIfIdle stops the flow of messages if nobody has called Receive for a while. Ack and
// Nack call it first. They make room in the prefetch, and the server would fill that room with a
// message that nobody waits for.
func (s *Source) stopFlowIfIdle(ctx context.Context, ch *sourceChannel) {
	// Without its consumer, the source would lose the queue to another source, although this
	// delivery is not settled yet.
	if s.hasFixedConsumer() {
		return
	}

	select {
	case <-s.token:
	default:
		// Usually a running Receive has the token, and needs the consumer.
		if !s.cancelling.Load() {
			return
		}

		// The consumer is being cancelled. Wait for that, because an earlier Nack would make the
		// server deliver the message here again.
		select {
		case <-s.token:
		case <-ctx.Done():
			return
		}
	}
	defer func() { s.token <- struct{}{} }()

	channelInUse := s.channel == ch && !ch.isLost()
	if channelInUse && time.Since(s.lastReceive) > idleAfter {
		// This fails only if the channel is gone. The Ack or Nack then fails as well.
		_ = ch.stopFlow()
	}
}
