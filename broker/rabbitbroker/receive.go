package rabbitbroker

import (
	"context"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/broker"
)

// idleAfter is how long after the last Receive the source counts as idle. See
// endIdleConsumer.
const idleAfter = 50 * time.Millisecond

// Receive waits for a message, then also returns those that have already arrived,
// up to limit. Only one call runs at a time; others wait.
func (s *Source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/broker/rabbitbroker: Receive with limit %d: at least 1 is needed", limit)
	}
	select {
	case <-s.turn:
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-s.ctx.Done():
		return nil, broker.ErrClosed
	}
	releaseTurn := func() {
		s.lastReceive = time.Now()
		s.turn <- struct{}{}
	}
	defer func() { releaseTurn() }()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(s.ctx, stop)()
	ds, err := s.receive(ctx, limit)
	switch {
	case err == nil:
	case s.ctx.Err() != nil:
		return nil, broker.ErrClosed
	case ctx.Err() != nil:
		if s.channel != nil && !s.steady() {
			// Nobody waits for further messages, so cancel the consumer. This
			// caller doesn't wait for the server's answer. The next one does,
			// because it gets the token only after that.
			ch, releaseNow := s.channel, releaseTurn
			s.cancelling.Store(true)
			releaseTurn = func() {
				go func() {
					defer releaseNow()
					defer s.cancelling.Store(false)
					_ = ch.rest() // fails only if the channel is gone, and the consumer with it
				}()
			}
		}
		return nil, ctx.Err()
	default:
		return nil, err
	}
	out := make([]broker.Delivery, len(ds))
	for i, d := range ds {
		out[i] = d
	}
	return out, nil
}

// receive is Receive for the holder of the token.
func (s *Source) receive(ctx context.Context, limit int) ([]*delivery, error) {
	for {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := s.ensureChannel(ctx); err != nil {
			return nil, err
		}
		if s.channel.oversized(limit) && s.channel.rest() != nil {
			continue // the channel is gone
		}
		if ds := s.channel.takeArrived(limit); len(ds) > 0 {
			return ds, nil
		}
		again, err := s.ask(limit)
		if err != nil {
			if s.channel.isLost() && replyCode(err) == 0 {
				continue // the server didn't refuse the consumer; the channel was lost meanwhile
			}
			return nil, s.consumeProblem(err)
		}
		s.queueFound = true
		s.couldRead = true
		if s.channel.hasReady() || s.channel.isLost() {
			continue
		}
		c := s.channel.consumer
		if c == nil {
			s.channel.pause(ctx, again)
			continue
		}
		select {
		case m, ok := <-c.messages:
			if !ok {
				<-s.channel.lost // see readArrived
				continue
			}
			s.channel.deliver(c, m)
			if ds := s.channel.takeArrived(limit); len(ds) > 0 {
				return ds, nil
			}
		case <-s.channel.woken:
		case <-s.channel.lost:
		case <-ctx.Done():
		}
	}
}

// ask asks the server for messages in the way that suits the queue. If the channel has no
// consumer afterwards, again says when to repeat the call.
func (s *Source) ask(limit int) (again time.Duration, err error) {
	ch := s.channel
	if ch.consumer != nil {
		return 0, ch.ensureConsumer(limit)
	}
	if err := s.refreshQueue(); err != nil {
		return 0, err
	}

	switch q := s.settings(); {
	case q.autoDelete:
		return ch.askAutoDelete(limit)
	case s.needsOrder() && !q.singleActive():
		return ch.askAlone(limit)
	}
	return 0, ch.ensureConsumer(limit)
}

// consumeProblem explains why the server refused a consumer. A user who may look for
// the queue may not have the right to read it.
func (s *Source) consumeProblem(err error) error {
	if replyCode(err) == amqp.NotFound {
		return s.queueProblem(err)
	}

	in := s.phase()
	if replyCode(err) == amqp.AccessRefused {
		// The server has the same code for a missing right and for a queue in exclusive use.
		if queueType, _ := s.conn.askType(s.config.Queue); queueType == Classic {
			err = fmt.Errorf("%w; if another program is the queue's exclusive consumer, stop it first (rabbitmqctl list_consumers)", err)
		}
	}
	if replyCode(err) == amqp.AccessRefused && !s.couldRead {
		in = starting
	}
	return problem(err, in, "consuming from the queue %q", s.config.Queue)
}

// GiveBackBuffer implements broker.Buffering. It also cancels the consumer, which would get
// the messages again. With SingleActive it does nothing.
func (s *Source) GiveBackBuffer() {
	select {
	case <-s.turn:
		defer func() { s.turn <- struct{}{} }()
	default:
		return
	}
	if s.channel != nil && !s.steady() && s.channel.rest() == nil {
		s.channel.giveBackReady()
	}
}

// endIdleConsumer cancels the consumer if nobody has called Receive for a while.
// Otherwise the settling that follows would make the server deliver the next
// message.
func (s *Source) endIdleConsumer(ctx context.Context, ch *sourceChannel) {
	if s.steady() {
		return // the queue would pass to another source, although this delivery is not settled
	}
	select {
	case <-s.turn:
	default:
		if !s.cancelling.Load() {
			return // a Receive is running and needs the consumer
		}
		// Wait for the cancellation. A Nack before it would make the server deliver
		// the message here again.
		select {
		case <-s.turn:
		case <-ctx.Done():
			return
		}
	}
	defer func() { s.turn <- struct{}{} }()
	if s.channel == ch && !ch.isLost() && time.Since(s.lastReceive) > idleAfter {
		// This fails only if the channel is gone. The settling then fails as well.
		_ = ch.rest()
	}
}
