package sqlbroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
)

const (
	defaultLease   = 30 * time.Second
	defaultPollMin = 20 * time.Millisecond
	defaultPollMax = time.Second
	// maxClaim is how many messages one claim leases.
	maxClaim = 500
	// claimGrace is how long a claim may continue after its Receive was cancelled.
	// If the claim were aborted, its messages could stay leased until the lease
	// ends.
	claimGrace = time.Second
)

// SourceConfig configures a Source; Queue is required.
type SourceConfig struct {
	// Queue is the topic of the messages to receive.
	Queue string
	// Lease is how long a delivery may stay unsettled; default 30 s.
	Lease time.Duration
	// ByKey keeps the order of messages with the same ordering key: each is
	// delivered only after the earlier ones were acknowledged. All sources of the
	// queue must have the same value.
	ByKey bool
	// Keep is how long acknowledged messages are kept, so that Rewind can deliver
	// them again; default not at all. All sources of the queue should have the same
	// value.
	Keep time.Duration
	// PollMin and PollMax are the shortest and the longest pause between two polls
	// of an idle source; defaults 20 ms and 1 s.
	PollMin, PollMax time.Duration
}

// Validate reports all problems at once.
func (c SourceConfig) Validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("yekbar/broker/sqlbroker: SourceConfig."+format, args...))
	}
	if err := queueProblem(c.Queue); err != nil {
		bad("Queue: %w", err)
	}
	if c.Lease < 0 || (c.Lease > 0 && c.Lease < 100*time.Millisecond) {
		bad("Lease is %v: use at least 100 ms, or 0 for %v", c.Lease, defaultLease)
	}
	if c.Keep < 0 {
		bad("Keep is %v: it can't be negative; 0 keeps no acknowledged messages", c.Keep)
	}
	if c.PollMin < 0 || (c.PollMin > 0 && c.PollMin < time.Millisecond) {
		bad("PollMin is %v: use at least 1 ms, or 0 for %v", c.PollMin, defaultPollMin)
	}
	if d := c.withDefaults(); d.PollMax < d.PollMin {
		bad("PollMax is %v, which is less than PollMin, %v", d.PollMax, d.PollMin)
	}
	return errors.Join(errs...)
}

func (c SourceConfig) withDefaults() SourceConfig {
	c.Lease = cmp.Or(c.Lease, defaultLease)
	c.PollMin = cmp.Or(c.PollMin, defaultPollMin)
	c.PollMax = cmp.Or(c.PollMax, max(defaultPollMax, c.PollMin))
	return c
}

// A Source receives from one queue.
//
// # Leases
//
// A delivery is a row that is leased until due_at, by the database's clock. Ack,
// Nack and Extend change the row only if the lease is still valid. So a source that
// has lost a lease can't settle the message any more. Ack deletes the row, or keeps
// it for SourceConfig.Keep. Acknowledgements at the same time share a statement.
//
// # Order
//
// Messages are delivered by position, which is the order in which they were
// inserted. If a transaction commits late, its messages are delivered after later
// ones, but never skipped. Several sources and redeliveries change the order too.
//
// With SourceConfig.ByKey, a message is delivered only if it is the first one of
// its ordering key. While it is leased or waits for a delay, later ones wait. This
// keeps the order by key over any number of processes, with one message of a key at
// a time. Transactions that publish the same key must not overlap.
//
// # Polling
//
// An idle source polls after PollMin, then less and less often, down to once in
// PollMax. It polls at once if a message is published or given back through the
// same Broker. After PublishTx, call Broker.Nudge when the transaction has
// committed.
//
// The source doesn't use LISTEN, because NOTIFY in business transactions makes
// PostgreSQL commit them one by one.
type Source struct {
	broker     *Broker
	config     SourceConfig
	queueIDs   []string
	statements statements

	receiving *adapter.ReceiveLock
	ctx       context.Context // ends with Close
	nudged    chan struct{}   // has a value if the next poll must not wait
	batcher   adapter.Batcher[operation, *delivery]
	nextPrune time.Time // locked by receiving
	polled    bool      // a poll has succeeded; locked by receiving

	mu   sync.Mutex
	held map[*delivery]struct{} // unsettled deliveries
}

var _ broker.Source = (*Source)(nil)

// NewSource returns a source. It asks the database once, and returns an error if
// the table is missing.
func NewSource(ctx context.Context, b *Broker, c SourceConfig) (*Source, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	s := &Source{
		broker:    b,
		config:    c.withDefaults(),
		receiving: adapter.NewReceiveLock(),
		nudged:    make(chan struct{}, 1),
		held:      map[*delivery]struct{}{},
	}
	s.statements = b.statements(s.config)
	s.ctx = s.receiving.Context()
	s.batcher.Settle = s.settle
	s.batcher.Size = maxSettle
	dueCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if _, err := s.hasDue(dueCtx); err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return nil, problem(err, "the queue %q", c.Queue)
	}
	s.queueIDs = b.readQueueIDs(ctx, c.Queue)
	b.addSource(s)
	return s, nil
}

// SharedSettings implements broker.Agreeing.
func (s *Source) SharedSettings() map[string]string {
	return map[string]string{"by_key": fmt.Sprint(s.config.ByKey), "keep": s.config.Keep.String()}
}

// Capabilities returns the queue's abilities. Redelivery is 0, which means
// unknown: an unacknowledged message is delivered again and again, without a limit
// of time.
func (s *Source) Capabilities() broker.Capabilities {
	c := broker.Capabilities{
		StableID:    true,
		Counts:      true,
		NackDelay:   true,
		Lease:       s.config.Lease,
		Extendable:  true,
		Order:       broker.Unordered, // because of redeliveries, and because sources share the messages
		ConfirmsAck: true,

		Subscription: "sql " + s.config.Queue,
	}
	if s.config.ByKey {
		c.Order = broker.PerKey
		c.KeyAffinity = true
	}
	return c
}

// nudge makes the next poll start at once.
func (s *Source) nudge() {
	select {
	case s.nudged <- struct{}{}:
	default: // it was nudged before and has not polled since
	}
}

// Receive leases the messages that are due, up to limit. If none is due, it polls
// until one is. Only one call runs at a time; others wait.
func (s *Source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/broker/sqlbroker: Receive with limit %d: at least 1 is needed", limit)
	}
	if err := s.receiving.Lock(ctx); err != nil {
		return nil, err
	}
	defer s.receiving.Unlock()
	wait := s.config.PollMin
	for {
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case s.ctx.Err() != nil:
			return nil, broker.ErrClosed
		}
		ds, err := s.poll(ctx, limit)
		s.polled = s.polled || err == nil
		switch {
		case len(ds) > 0:
			return ds, nil
		case err != nil && ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil && s.ctx.Err() != nil:
			return nil, broker.ErrClosed
		case !s.polled && sqlerror.ReadOnly(err): // the URL probably names a standby, so this is no outage
			return nil, fmt.Errorf("yekbar/broker/sqlbroker: the queue %q: %w", s.config.Queue, readOnly(err))
		case s.polled && isDenied(err): // at the start it is a mistake, which ends the worker
			return nil, fmt.Errorf("%w: the user has lost a right: %w", broker.ErrOutage, problem(err, "the queue %q", s.config.Queue))
		case err != nil:
			return nil, problem(err, "the queue %q", s.config.Queue)
		}
		if s.waitForNudge(ctx, wait) {
			wait = s.config.PollMin
		} else {
			wait = min(2*wait, s.config.PollMax)
		}
	}
}

// waitForNudge waits for about d, and reports whether the source was nudged.
func (s *Source) waitForNudge(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(about(d))
	defer t.Stop()
	select {
	case <-s.nudged:
		return true
	case <-t.C:
	case <-ctx.Done():
	case <-s.ctx.Done():
	}
	return false
}

// poll leases the messages that are due.
func (s *Source) poll(ctx context.Context, limit int) ([]broker.Delivery, error) {
	claimCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(claimGrace, cancel) })()
	defer context.AfterFunc(s.ctx, func() { time.AfterFunc(claimGrace, cancel) })()
	if err := s.prune(claimCtx); err != nil {
		return nil, err
	}
	start := time.Now()
	rows, token, err := s.claim(claimCtx, min(limit, maxClaim))
	if err != nil {
		return nil, err
	}
	ds := make([]broker.Delivery, len(rows))
	for i, r := range rows {
		ds[i] = s.deliver(r, token, start)
	}
	return ds, nil
}

// Close gives back all unsettled deliveries. The database stays open.
func (s *Source) Close(ctx context.Context) error {
	if !s.receiving.Close() {
		return nil
	}
	s.broker.removeSource(s)
	s.batcher.Close()

	s.mu.Lock()
	rest := slices.Collect(maps.Keys(s.held))
	s.mu.Unlock()
	for _, d := range rest {
		d.Lose(broker.ErrLost)
	}
	err := s.giveBack(ctx, rest)
	if err == nil && len(rest) > 0 {
		s.broker.Nudge(s.config.Queue)
	}
	err = problem(err, "giving back %d deliveries of the queue %q", len(rest), s.config.Queue)
	if errors.Is(err, broker.ErrOutage) {
		return ctx.Err() // they are delivered again when their leases end
	}
	return err
}
