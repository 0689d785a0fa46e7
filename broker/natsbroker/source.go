package natsbroker

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// How a source works
//
// The server keeps a message for the consumer until it is acknowledged. If a delivery is not
// acknowledged within the consumer's AckWait, the server delivers the message again. So a failure
// of the source only repeats a message, unless the consumer has a limit of deliveries.
//
// # From the server to the worker and back
//
//  1. Request (request.go). Receive asks the server for as many messages as its caller wants.
//  2. Read (receive.go). The client library puts the answers into pull.msgs. Receive makes a
//     delivery of each message, starts its lease, and adds it to the buffer.
//  3. Return (receive.go). Receive returns the first deliveries of the buffer. The worker has them
//     decoded (message.go), and extends their leases while it handles them.
//  4. Settle (delivery.go). The worker calls Ack after COMMIT, or Nack.
//
// A message counts as acknowledged when the server has answered the acknowledgement. Only then
// does Ack return nil. Nack and Extend get no answer. If the server misses one of them, it
// delivers the message again after AckWait.
//
// With SourceConfig.SingleActive, deliveries have no leases of their own, and a Nack makes all
// unacknowledged messages come again. single_active.go lists the files for that.
//
// # A lost connection
//
// The client library reconnects. Meanwhile Receive, Ack, Nack and Extend return ErrOutage. The open
// requests end with the connection, but the deliveries don't. An acknowledgement is a message to a
// subject, so it works on the next connection too.
//
// A delivery is lost when its lease runs out, when the consumer is deleted, or when Ack gets no
// answer on a connection that seems alive. A late Ack then sends nothing and returns ErrLost. The
// claim makes the next delivery a duplicate.
//
// On a slow network, answers wait behind large messages. So the limits of time are extended for as
// long as bytes move (link.go, patience.go).
//
// # A stop
//
// A worker that stops calls Receive no more, and settles its deliveries. Then Close (close.go) ends
// the requests, reads the messages that were on their way, and gives back all unsettled deliveries.
// Without a connection it can't, and the server delivers them again after AckWait.
//
// # Publishing
//
// A message counts as sent when its stream has confirmed it. publisher.go has the steps.
//
// # Messages that don't arrive
//
//	monitor.go    compares the state of the stream and the consumer every 2 s
//	loss.go       finds messages that were removed before the consumer got them
//	compaction.go tells whether newer values have replaced those messages on purpose
//	lost_end.go   handles a stream that has lost its last messages, as in a power cut
//	deleted.go    handles a stream or a consumer that was deleted
//	positions.go  goes back after a restore of the database
//	own_start.go  tells the messages before a consumer's start from acknowledged ones
//	copy.go       finds a position in a mirror, or in a stream that was restored
//
// errors.go says for each error whether it passes by itself.
//
// # Goroutines and locks
//
// Receive, Ack, Nack and Extend do their work in the caller's goroutine. Close waits for these
// background goroutines:
//
//   - watchConnection notices a lost connection.
//   - maintainBuffer extends the leases in the buffer while no Receive runs. With SingleActive,
//     keepPin runs in its place.
//   - runMonitor reads snapshots. The first Receive starts it.
//   - watchOld watches the consumer of SourceConfig.StartAfter, if that is set.
//
// Locks are taken in this order: Source.receiving, monitor.mu, the pin's lease, runState.mu, a
// delivery's lease, Source.mu. No lock is taken while knownEnd.mu is held.
//
// # Words
//
//   - Consumer: the server's durable pull consumer, not a consumer of Yekbar.
//   - Request: a question to the server for a number of messages. It stays open for up to 10 s.
//   - Status: an answer to a request that is no message, such as a heartbeat.
//   - Buffer: the deliveries that have arrived, and that Receive has not returned yet.
//   - Lease: the time in which a delivery can be settled. The source ends it 5 % before AckWait.
//   - Snapshot: the state of the stream and of the consumer (snapshot.go).
//   - Pin, owner, standby and run belong to SingleActive: see pin.go and reset.go.

const (
	// callTimeout limits each call of the server's API.
	callTimeout = 5 * time.Second
	// ackTimeout limits the wait for the server's answer to an acknowledgement. The
	// server does not answer for a delivery that it doesn't know, such as one from
	// before it was killed.
	ackTimeout = 2 * time.Second
)

// A Source receives from a durable pull consumer. If it was made by NewSource, the
// caller closes the connection, after the source.
type Source struct {
	nc       *nats.Conn
	js       jetstream.JetStream
	config   SourceConfig
	caps     broker.Capabilities
	queueIDs []string
	subjects []string

	// OpenSource sets these fields.
	ownsConn        bool                   // Close closes the connection
	ensures         bool                   // the URL has ensure=true
	createdConsumer bool                   // OpenSource created the durable consumer
	wantedStream    jetstream.StreamConfig // as the URL describes it

	receiving *adapter.ReceiveLock
	pull      pull // guarded by receiving

	ctx        context.Context  // ends when Close is called
	status     chan nats.Status // the client library reports a lost connection here
	goroutines sync.WaitGroup   // the background goroutines
	monitor    monitor
	end        knownEnd

	ackWait      atomic.Int64 // the consumer's current AckWait
	unordered    atomic.Bool  // see NeedOrder
	warnEncoding sync.Once    // guards the warning about senders that don't percent-encode

	// Only for SourceConfig.SingleActive.
	pin    atomic.Pointer[pin] // the last one, which may have ended; nil before the first
	pinTTL atomic.Int64        // the consumer's current PinnedTTL
	run    runState

	// If the old consumer of SourceConfig.StartAfter is used again, watchOld calls stopForOld. That
	// ends whileOldUnused, and Receive returns the cause from then on.
	whileOldUnused context.Context
	stopForOld     context.CancelCauseFunc

	mu         sync.Mutex
	unsettled  map[*delivery]struct{} // in the buffer, or returned by Receive
	connCtx    context.Context        // ends with ctx, or when the connection is lost; then it is replaced
	endConnCtx context.CancelFunc
}

var _ broker.Source = (*Source)(nil)

// NewSource returns a source for a durable pull consumer, which must exist (see
// EnsureConsumer). It returns an error if the consumer has settings that this
// package can't work with.
func NewSource(ctx context.Context, js jetstream.JetStream, c SourceConfig) (*Source, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	c = c.withDefaults()

	now, err := firstSnapshot(ctx, js, c)
	if err != nil {
		return nil, err
	}
	consumer := now.consumer.Config

	if err := checkConsumer(c, now); err != nil {
		return nil, err
	}
	if err := c.checkSubjects(consumer); err != nil {
		return nil, err
	}
	if c.SingleActive {
		if err := c.checkResetRights(ctx, js); err != nil {
			return nil, err
		}
	}
	if err := c.checkStart(ctx, js, consumer); err != nil {
		return nil, err
	}

	s := &Source{
		nc:        js.Conn(),
		js:        js,
		config:    c,
		caps:      capabilities(c, now),
		queueIDs:  now.queueIDs(),
		subjects:  filtersOf(now.consumer.Config),
		receiving: adapter.NewReceiveLock(),
		unsettled: map[*delivery]struct{}{},
		pull:      newPull(js, c, consumer),
	}
	s.pull.followLeader(now)
	s.ackWait.Store(int64(consumer.AckWait))
	s.pinTTL.Store(int64(consumer.PinnedTTL))

	s.monitor.last = now
	s.monitor.takenAt = time.Now()
	s.monitor.startSeq = now.stream.State.LastSeq
	s.end.noteSnapshot(now, now)

	s.ctx = s.receiving.Context()
	s.connCtx, s.endConnCtx = context.WithCancel(s.ctx)
	s.whileOldUnused, s.stopForOld = context.WithCancelCause(context.Background())

	s.status = s.nc.StatusChanged(nats.RECONNECTING, nats.DISCONNECTED, nats.CLOSED)
	s.goroutines.Go(s.watchConnection)
	if c.SingleActive {
		s.goroutines.Go(s.keepPin)
	} else {
		s.goroutines.Go(s.maintainBuffer)
	}
	if c.StartAfter != "" {
		s.goroutines.Go(func() { s.watchOld(consumer) })
	}
	return s, nil
}

// Capabilities describes how the server treats this consumer's messages.
// Redelivery is unknown: the server delivers an unacknowledged message again for as
// long as the stream keeps it.
func (s *Source) Capabilities() broker.Capabilities { return s.caps }

// Keeps asks the server how long the stream keeps messages; 0 means no limit.
func (s *Source) Keeps(ctx context.Context) (time.Duration, error) {
	stream, err := s.js.Stream(ctx, s.config.Stream)
	if err != nil {
		return 0, problem(s.js, err, "stream %q", s.config.Stream)
	}
	return stream.CachedInfo().Config.MaxAge, nil
}

// watchConnection ends and replaces s.connCtx each time the connection is lost.
func (s *Source) watchConnection() {
	for range s.status {
		s.end.doubt()

		s.mu.Lock()
		s.endConnCtx()
		s.connCtx, s.endConnCtx = context.WithCancel(s.ctx) //nolint:fatcontext // the previous one has just ended
		s.mu.Unlock()
	}
}

// connection returns a context that ends when the connection is lost, and whether
// there is a connection.
func (s *Source) connection() (connCtx context.Context, connected bool) {
	s.mu.Lock()
	connCtx = s.connCtx
	s.mu.Unlock()

	// IsConnected waits while the client library connects, so s.mu must not be held.
	return connCtx, s.nc.IsConnected()
}

func capabilities(c SourceConfig, now snapshot) broker.Capabilities {
	consumer := now.consumer.Config
	caps := broker.Capabilities{
		StableID:    true,
		Counts:      true,
		NackDelay:   true,
		Lease:       consumer.AckWait,
		Extendable:  true,
		Order:       broker.Unordered, // redelivered messages come late, and consumers share the messages
		ConfirmsAck: true,
		ManyTopics:  manySubjects(now),
		MaxAttempts: max(consumer.MaxDeliver, 0),

		Subscription: "nats " + c.Stream + "/" + c.Durable,
	}

	// Such a consumer is like one partition of Kafka.
	if c.SingleActive {
		caps.Order = broker.Total
		caps.KeyAffinity = true
		caps.AckInOrder = true
		caps.Counts = false
		caps.NackDelay = false
		caps.Lease = 0
		caps.Extendable = false
	}
	return caps
}

// checkConsumer returns an error if the consumer has settings that this package
// can't work with.
func checkConsumer(c SourceConfig, now snapshot) error {
	consumer := now.consumer.Config
	switch {
	case consumer.AckPolicy != jetstream.AckExplicitPolicy:
		return c.unsuitable("has the acknowledgement policy %v: a consumer with explicit acknowledgements is needed. Use a new name, with ensure=true&start_after=%s in the URL, or SourceConfig.StartAfter", consumer.AckPolicy, c.Durable)
	case len(consumer.BackOff) > 0:
		return c.unsuitable("has BackOff, which replaces AckWait by a different wait for each delivery: remove it; the worker has its own backoff")
	case consumer.HeadersOnly:
		return c.unsuitable("delivers headers only, so that every payload would be empty: switch headers_only off (nats consumer edit %s %s --no-headers-only)", c.Stream, c.Durable)
	case c.SingleActive:
		return c.checkSingleActive(now)
	case consumer.PriorityPolicy == jetstream.PriorityPolicyPinned:
		return c.unsuitable("has priority groups that pin one process at a time: add single_active=true to the URL, or set SourceConfig.SingleActive")
	case consumer.PriorityPolicy != jetstream.PriorityPolicyNone:
		return c.unsuitable("has priority groups, which this package does not support. Use a new name, with ensure=true&start_after=%s in the URL, or SourceConfig.StartAfter", c.Durable)
	}
	return nil
}

// unsuitable returns the error for a consumer with which the source can't work.
func (c SourceConfig) unsuitable(format string, args ...any) error {
	return fmt.Errorf("yekbar/broker/natsbroker: the consumer %q of the stream %q %s", c.Durable, c.Stream, fmt.Sprintf(format, args...))
}
