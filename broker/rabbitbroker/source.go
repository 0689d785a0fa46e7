package rabbitbroker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// How the adapter works
//
// The server keeps a delivered message until it is acknowledged on the AMQP channel that delivered
// it. When that channel ends, for whatever reason, the server puts the message back into the
// queue. doc.go lists the cases in which the server drops a message instead.
//
// # From the queue to the worker and back
//
//  1. Open (source.go). The source connects (connect.go), reads the queue's settings
//     (source_queue.go), and opens one channel.
//  2. Ask (receive.go). Receive starts a consumer whose prefetch fits its limit (consumer.go). Two
//     cases differ: a source that keeps the order may have to wait for other consumers to leave
//     (standby.go), and an auto-delete queue may be read without a consumer (auto_delete.go).
//  3. Buffer (source_channel.go). The server pushes messages to the client library. Receive moves
//     them into the channel's buffer, and returns the first ones.
//  4. Settle (delivery.go). The worker decodes a delivery (message.go), and later calls Ack or Nack.
//
// # Acknowledging and giving back
//
// Ack writes basic.ack to the socket, and returns nil. The message is acknowledged only when the
// server has processed that frame, and the server doesn't answer it. So a message can come again
// after a successful Ack. Its claim then makes it a duplicate.
//
// Nack writes basic.nack, and the server requeues the message at once, without a delay. With a
// fixed consumer, Nack sends nothing: the message goes back into the buffer, to keep its place.
//
// # A lost connection
//
// All deliveries of the channel are lost together, and the server delivers their messages again.
// Once the source has noticed the loss, Ack and Nack return ErrLost and send nothing. Receive
// returns ErrOutage, and its next call reconnects. If only the channel is lost, as after the
// acknowledgement timeout, Receive opens a new channel without reporting an outage.
//
// # A stop
//
// The worker first ends the context of Receive. That call, or else a later Ack or Nack, cancels the
// consumer, unless it is fixed or keeps the queue from being deleted. The channel stays open, so the
// running handlers can still settle their deliveries. Finally, Close closes the channel, which gives
// back all unsettled messages, also those in the buffer.
//
// # Publishing
//
// Publish (publisher.go) sends its messages, and then waits for a confirmation of each
// (publisher_channel.go). A message counts as sent if the confirmation is positive, and the server
// has not returned the message as unroutable before. After a timeout or a lost connection the
// result is unknown. Publish then reports an outage, although a queue may have the message.
//
// # Goroutines and locks
//
// Each connection and each channel has a goroutine, called watch, that reads the client library's
// events and closes the Go channel named lost. Most other work runs in the caller's goroutine.
//
//   - Source.token guards the connection, the channel and the consumer. Receive holds it also
//     while it waits for a message. So Ack and Nack use it only if it is free, or will be soon.
//   - sourceChannel.callLock allows one request at a time that the server must answer.
//   - sourceChannel.mu guards the buffer and the consumers' counts. Nobody holds it during I/O.
//   - delivery.token allows one Ack or Nack of a delivery at a time.
//   - Publisher.token guards the publisher's connection and channel. It is not held while
//     messages are sent, so calls of Publish overlap.
//
// # Words
//
//   - Token: the one value in a Go channel that serves as a lock. Take the value to lock. Unlike
//     with a mutex, a context can end the wait.
//   - Consumer: a subscription in AMQP (basic.consume), not a yekbar.Consumer.
//   - Prefetch: how many unsettled deliveries the server gives a consumer at most.
//   - Fixed consumer: a consumer that lasts as long as its channel, with one prefetch. A source has
//     one if it keeps the order, or if the queue has a single active consumer (order.go).
//   - Order lock: an exclusive queue that lets one source at a time consume (standby.go).
//   - Stranger: a consumer of the queue that doesn't hold the order lock, such as another program.
//   - To cut: to close the socket without telling the server. All waiting requests then fail.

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

	// Only the holder of the token may use the fields of this group.
	token          chan struct{}
	dialer         dialer
	conn           *connection
	channel        *sourceChannel
	lastReceive    time.Time // when the last Receive ended
	queueReadAt    time.Time // when the settings were last read
	firstPrefetch  int       // the prefetch that the first Receive has decided; see fixedPrefetch
	queueFound     bool      // the source has seen the queue at least once
	couldConfigure bool      // the source has read the queue's settings at least once
	couldRead      bool      // the server has let a Receive read the queue

	// These fields are safe for concurrent use.
	ctx         context.Context // ends when Close begins
	cancel      context.CancelFunc
	cancelling  atomic.Bool                // the holder of the token is only cancelling the consumer
	lastConn    atomic.Pointer[connection] // the newest conn, for callers without the token
	closing     atomic.Bool                // Close was called
	closed      chan struct{}              // closed when Close is done
	assignments atomic.Uint64              // number of consumers that have received a message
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

	// NewSource holds the token until the source is complete.
	s := &Source{config: c, token: make(chan struct{}, 1), closed: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if err := s.open(ctx); err != nil {
		s.cancel()
		return nil, err
	}

	s.caps = c.capabilities(s.settings())
	s.NeedOrder(c.singleActive(s.settings()))
	s.queueID = s.conn.queueID(&c)

	s.token <- struct{}{}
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
		// An older connection stays open. With Ensure, the next new connection would create the
		// queue, and an operator may have deleted it just now to create it with other settings.
		if newConnection {
			s.dropConnection()
		}
		return s.queueProblem(err)
	}

	// The new channel starts without the order lock, so it waits for no stranger yet.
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
		s.conn.drop(context.Background())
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

// ensureChannel opens a channel unless there is one that works. After a lost connection it
// returns an outage once, even if the source could reconnect at once. The caller holds the token.
func (s *Source) ensureChannel(ctx context.Context) error {
	if s.channel == nil {
		return s.open(ctx)
	}
	if !s.channel.isLost() {
		return nil
	}

	// Only the channel is lost, for example after the acknowledgement timeout. Wait until it is
	// closed, and the server has all its messages back. Otherwise a single active consumer would
	// get later messages first.
	if !s.conn.isLost() {
		s.channel.watcher.Wait()
		s.channel = nil
		return s.open(ctx)
	}

	// The connection is lost. isLost can know that before the watchers do. Wait for them, so that
	// the deliveries' Lost channel is closed, and the cause of the loss is recorded.
	<-s.channel.lost
	<-s.conn.lost

	err := s.conn.lossError()
	s.dropConnection()
	return problem(err, receiving, "queue %q", s.config.Queue)
}

// Close gives back all unsettled deliveries and closes the connection.
func (s *Source) Close(ctx context.Context) error {
	if calledBefore := s.closing.Swap(true); calledBefore {
		select {
		case <-s.closed:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer close(s.closed)

	// This ends a running Receive, unless it waits for an answer of the server. If ctx ends
	// before that answer comes, cutting the connection ends the wait.
	s.cancel()
	stopCutting := context.AfterFunc(ctx, func() {
		if conn := s.lastConn.Load(); conn != nil {
			conn.cut()
		}
	})
	defer stopCutting()

	// Close keeps the token for ever, so that nobody can connect again.
	<-s.token

	if s.channel != nil {
		s.channel.close(ctx)
	} else if s.conn != nil {
		s.conn.close(ctx)
	}
	s.channel = nil
	s.conn = nil
	return nil
}
