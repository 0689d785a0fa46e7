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

// This file opens and closes a source. A received message passes through these files:
//
//	request.go    asks the server for messages
//	pull.go       waits for them
//	delivery.go   acknowledges a message, gives it back, or extends its lease
//	message.go    decodes it
//
// single_active.go lists the files that keep the order with several processes.
//
// These files find out what happened to messages that did not arrive:
//
//	monitor.go    compares the state of the stream and the consumer every 2 s
//	loss.go       finds messages that were removed before the consumer got them
//	compaction.go tells whether newer values have replaced those on purpose
//	deleted.go    handles a stream or a consumer that was deleted
//	positions.go  goes back after a restore of the database
//	own_start.go  tells the messages before a consumer's start from acknowledged ones
//	copy.go       finds a position in a mirror, or in a stream that was restored
//
// errors.go says for each error whether it passes by itself, by its type or code and never
// by its text. publisher.go lists the files for publishing.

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
	nc              *nats.Conn
	js              jetstream.JetStream
	config          SourceConfig
	caps            broker.Capabilities
	queueIDs        []string
	ownsConn        bool                   // Close closes the connection
	ensures         bool                   // the URL has ensure=true
	createdConsumer bool                   // OpenSource created the durable consumer
	unordered       atomic.Bool            // see NeedOrder
	wantedStream    jetstream.StreamConfig // as the URL describes it

	receiving    *adapter.ReceiveLock
	ctx          context.Context // ends when Close is called
	status       chan nats.Status
	goroutines   sync.WaitGroup // watchConnection, maintainBuffer or keepPin, runMonitor and watchOld
	pull         pull           // guarded by receiving
	monitor      monitor
	ackWait      atomic.Int64 // the consumer's current AckWait
	warnEncoding sync.Once    // guards the warning about senders that don't percent-encode

	// Only for SourceConfig.SingleActive.
	pin    atomic.Pointer[pin] // the last one, which may have ended; nil before the first
	pinTTL atomic.Int64        // the consumer's current PinnedTTL
	run    runState

	oldUnused  context.Context // ends when the consumer of SourceConfig.StartAfter is used again
	stopForOld context.CancelCauseFunc

	mu         sync.Mutex
	unsettled  map[*delivery]struct{}
	connCtx    context.Context // ends when the connection is lost; then it is replaced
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
	info := now.consumer.Config
	if err := checkConsumer(c, now); err != nil {
		return nil, err
	}
	if c.SingleActive {
		if err := c.checkResetRights(ctx, js); err != nil {
			return nil, err
		}
	}
	if err := c.checkStart(ctx, js, info); err != nil {
		return nil, err
	}
	s := &Source{
		nc:        js.Conn(),
		js:        js,
		config:    c,
		caps:      capabilities(c, now),
		queueIDs:  now.queueIDs(),
		receiving: adapter.NewReceiveLock(),
		unsettled: map[*delivery]struct{}{},
		pull:      newPull(js, c, info),
	}
	s.monitor.last, s.monitor.takenAt, s.monitor.startSeq = now, time.Now(), now.stream.State.LastSeq
	s.ackWait.Store(int64(info.AckWait))
	s.pinTTL.Store(int64(info.PinnedTTL))
	s.ctx = s.receiving.Context()
	s.connCtx, s.endConnCtx = context.WithCancel(s.ctx)
	s.oldUnused, s.stopForOld = context.WithCancelCause(context.Background())
	s.status = s.nc.StatusChanged(nats.RECONNECTING, nats.DISCONNECTED, nats.CLOSED)
	s.goroutines.Go(s.watchConnection)
	if c.SingleActive {
		s.goroutines.Go(s.keepPin)
	} else {
		s.goroutines.Go(s.maintainBuffer)
	}
	if c.StartAfter != "" {
		s.goroutines.Go(func() { s.watchOld(info) })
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
		s.mu.Lock()
		s.endConnCtx()
		s.connCtx, s.endConnCtx = context.WithCancel(s.ctx) //nolint:fatcontext // the previous one has just ended
		s.mu.Unlock()
	}
}

// connection returns a context that ends when the connection is lost, and whether
// there is a connection.
func (s *Source) connection() (context.Context, bool) {
	s.mu.Lock()
	connCtx := s.connCtx
	s.mu.Unlock()
	return connCtx, s.nc.IsConnected() // this waits while the client library connects
}

func capabilities(c SourceConfig, now snapshot) broker.Capabilities {
	info := now.consumer.Config
	caps := broker.Capabilities{
		StableID:    true,
		Counts:      true,
		NackDelay:   true,
		Lease:       info.AckWait,
		Extendable:  true,
		Order:       broker.Unordered, // redelivered messages come late, and consumers share the messages
		ConfirmsAck: true,
		ManyTopics:  manySubjects(now),
		MaxAttempts: max(info.MaxDeliver, 0),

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
	info := now.consumer.Config
	switch {
	case info.AckPolicy != jetstream.AckExplicitPolicy:
		return c.unsuitable("has the acknowledgement policy %v: a consumer with explicit acknowledgements is needed. Use a new name, with ensure=true&start_after=%s in the URL, or SourceConfig.StartAfter", info.AckPolicy, c.Durable)
	case len(info.BackOff) > 0:
		return c.unsuitable("has BackOff, which replaces AckWait by a different wait for each delivery: remove it; the worker has its own backoff")
	case info.HeadersOnly:
		return c.unsuitable("delivers headers only, so that every payload would be empty: switch headers_only off (nats consumer edit %s %s --no-headers-only)", c.Stream, c.Durable)
	case c.SingleActive:
		return c.checkSingleActive(now)
	case info.PriorityPolicy == jetstream.PriorityPolicyPinned:
		return c.unsuitable("has priority groups that pin one process at a time: add single_active=true to the URL, or set SourceConfig.SingleActive")
	case info.PriorityPolicy != jetstream.PriorityPolicyNone:
		return c.unsuitable("has priority groups, which this package does not support. Use a new name, with ensure=true&start_after=%s in the URL, or SourceConfig.StartAfter", c.Durable)
	}
	return nil
}

// unsuitable returns the error for a consumer with which the source can't work.
func (c SourceConfig) unsuitable(format string, args ...any) error {
	return fmt.Errorf("yekbar/broker/natsbroker: the consumer %q of the stream %q %s", c.Durable, c.Stream, fmt.Sprintf(format, args...))
}
