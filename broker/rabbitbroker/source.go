package rabbitbroker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// A Source receives from a queue, on a connection of its own.
//
// # When messages are delivered
//
// The server delivers only as many messages as Receive asks for. If the limit rises
// above the consumer's prefetch (basic.qos), or falls far below it, the consumer is
// replaced by a new one. RabbitMQ has no prefetch in bytes.
// If a delivery is settled and nobody has called Receive for a while, the consumer
// is cancelled, so that the server doesn't deliver a message that nobody waits for.
// A quorum queue takes back a message that is on its way at that moment, and counts it
// as delivered. The worker counts no failed attempt for that.
// With SourceConfig.SingleActive the consumer stays, with the fixed
// SourceConfig.Prefetch: no other source could receive the messages. The prefetch
// is not lowered during an outage either. A quorum queue puts a message that comes back
// behind those that came back earlier, so the order holds only if all are taken at once.
//
// An auto-delete queue without consumers is read with basic.get, so that the server never
// deletes it. If the queue has consumers, expires soon, or may be auto-delete for all that
// the user can see, an idle source keeps a consumer with a prefetch of one.
//
// A delivery belongs to its channel. If the channel is closed, by an outage or by
// the server's acknowledgement timeout, the delivery is lost. It is never settled
// on another channel, where its delivery tag may belong to another message. Since
// RabbitMQ 4.3 the timeout only cancels the consumer of a quorum queue; the source
// then closes the channel itself.
//
// The server doesn't confirm acknowledgements. If the connection breaks before the
// server has read one, it delivers the message again, and the claim makes it a
// duplicate.
//
// # Delays
//
// A message can't be given back with a delay, and a lease can't be extended. The
// worker keeps or parks messages that must wait. The usual ways around this limit
// don't fit:
//
//   - A queue that dead-letters expired messages back: the server moves them in two
//     steps and counts them as new messages.
//   - The delay of quorum queues since RabbitMQ 4.3: it applies to the whole queue,
//     so a message can't wait for as long as its handler asks for
//     (yekbar.RetryAfter).
//
// # Headers
//
// The Header of a message begins with its properties: content-type under its own
// name, the others as amqp:reply-to, amqp:correlation-id and so on. Then follow the
// AMQP headers, sorted by name because AMQP keeps no order. An array becomes
// several values. Bytes of texts stay as they are. Other types become texts:
// numbers in decimal, times as in RFC 3339, tables as JSON. If such a message is
// published again, these headers stay texts. x-delivery-count of a quorum queue is
// left out; Attempt returns it.
type Source struct {
	config  SourceConfig
	caps    broker.Capabilities
	queue   atomic.Pointer[queueSettings]
	order   orderState
	queueID string

	// turn has one token. Whoever holds it may use the fields up to couldRead.
	turn           chan struct{}
	dialer         dialer
	conn           *connection
	channel        *sourceChannel
	lastReceive    time.Time // when the last Receive ended
	queueReadAt    time.Time // when the settings were last read
	steadyPrefetch int       // see fixedPrefetch
	queueFound     bool      // the queue has existed since the source was made
	couldConfigure bool      // the settings could be read before
	couldRead      bool      // the server has let a Receive read the queue

	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	cancelling atomic.Bool                // the holder of the token is only cancelling the consumer
	lastConn   atomic.Pointer[connection] // conn, for callers without the token
	closing    atomic.Bool
	closed     chan struct{} // closed when Close is done

	assignments atomic.Uint64 // number of consumers that have received a message
}

var (
	_ broker.Source     = (*Source)(nil)
	_ broker.Reassigned = (*Source)(nil)
	_ broker.Buffering  = (*Source)(nil)
	_ broker.Inherent   = (*Source)(nil)
	_ broker.Examined   = (*Source)(nil)
)

// NewSource connects, and returns an error if the queue doesn't exist or is a stream. With
// SourceConfig.Ensure it creates a missing queue.
//
// To learn the settings of an existing queue, the source declares it until the server
// agrees. The server logs an error for each declaration that it refuses.
func NewSource(ctx context.Context, c SourceConfig) (*Source, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	c.setDefaults()
	s := &Source{config: c, turn: make(chan struct{}, 1), closed: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if err := s.open(ctx); err != nil {
		s.cancel()
		return nil, err
	}
	s.caps = c.capabilities(s.settings())
	s.NeedOrder(c.singleActive(s.settings()))
	s.queueID = s.conn.queueID(&c)
	s.turn <- struct{}{}
	return s, nil
}

// open connects if there is no connection, and opens a channel. The caller holds
// the token.
func (s *Source) open(ctx context.Context) error {
	if s.conn != nil && s.conn.isLost() {
		s.dropConnection()
	}
	newConnection := s.conn == nil
	if newConnection {
		conn, err := s.dialer.connect(ctx, &s.config.Connection, s.phase())
		if err != nil {
			return err
		}
		s.conn = conn
		s.lastConn.Store(conn)
	}

	if err := s.prepareQueue(newConnection); err != nil {
		// With Ensure, a new connection would create a queue that an operator is just replacing.
		if newConnection {
			s.dropConnection()
		}
		return s.queueProblem(err)
	}

	s.order.waitsForStranger.Store(false)
	ch, err := s.openChannel(s.conn)
	if err != nil {
		s.dropConnection()
		return problem(err, s.phase(), "a channel for the queue %q", s.config.Queue)
	}
	s.channel = ch
	return nil
}

// phase says how to judge an error while connecting. If the queue has existed
// before, the error may pass by itself.
func (s *Source) phase() phase {
	if s.queueFound {
		return receiving
	}
	return starting
}

// dropConnection closes the connection and forgets it.
func (s *Source) dropConnection() {
	if s.conn != nil {
		s.conn.cut()
		s.conn.close(context.Background())
	}
	s.conn = nil
	s.channel = nil
}

// Capabilities returns the queue's abilities on the server to which the source
// connected first. Redelivery is 0, which means unknown: the server delivers an
// unacknowledged message again for as long as the queue exists.
func (s *Source) Capabilities() broker.Capabilities { return s.caps }

// Assignments implements broker.Reassigned. With SingleActive, messages that
// another process had before arrive at a new consumer.
func (s *Source) Assignments() uint64 { return s.assignments.Load() }

// ensureChannel opens a channel if there is none. If the connection was lost, it
// first returns an outage, even if the source could reconnect at once.
func (s *Source) ensureChannel(ctx context.Context) error {
	switch {
	case s.channel == nil:
		return s.open(ctx)
	case !s.channel.isLost():
		return nil
	case !s.conn.isLost():
		// Only the channel is lost, for example after the acknowledgement timeout.
		// The server delivers its messages again. Wait until it has all of them
		// back: otherwise a single active consumer would get later messages first.
		s.channel.watcher.Wait()
		s.channel = nil
		return s.open(ctx)
	}
	<-s.channel.lost
	<-s.conn.lost
	err := s.conn.lossError()
	s.dropConnection()
	return problem(err, receiving, "queue %q", s.config.Queue)
}

// Close gives back all unsettled deliveries and closes the connection.
func (s *Source) Close(ctx context.Context) error {
	if s.closing.Swap(true) {
		select {
		case <-s.closed:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer close(s.closed)
	s.cancel()
	// The holder of the token notices that s.ctx has ended, unless it waits for an
	// answer of the server. Cut the connection if ctx ends before that.
	stop := context.AfterFunc(ctx, func() {
		if conn := s.lastConn.Load(); conn != nil {
			conn.cut()
		}
	})
	defer stop()
	<-s.turn
	if s.channel != nil {
		s.channel.close(ctx)
	} else if s.conn != nil {
		s.conn.close(ctx)
	}
	s.channel = nil
	s.conn = nil
	return nil
}
