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

// How the adapter works
//
// Each message is a row, and the row has all of its state. So any number of processes can share a
// queue, and no transaction stays open while a message is handled.
//
//	state         acknowledged_at  due_at         lease
//	due           NULL             has passed     NULL, or that of a lease that has ended
//	leased        NULL             in the future  the lease ID of the delivery
//	delayed       NULL             in the future  NULL
//	acknowledged  set              any            NULL
//
// # From the table to the worker and back
//
//  1. Poll (this file). Receive claims again and again, with growing pauses, until it gets rows.
//  2. Claim (claim.go, statements.go). One transaction gives due rows a new lease ID, moves their
//     due_at to the end of the lease, and counts the delivery. It commits before the worker gets
//     the rows.
//  3. Deliver (delivery.go, message.go). Each row becomes a delivery with an adapter.Lease.
//  4. Settle (settle.go). After its own COMMIT, the worker calls Ack. Ack deletes the row, or sets
//     acknowledged_at if SourceConfig.Keep is set. The message is acknowledged when that change
//     commits, and Ack waits for it. Nack clears the lease, and moves due_at to the end of the
//     delay. Extend only moves due_at.
//
// An acknowledgement is never part of the handler's transaction, even in the same database. So a
// message can come twice, as from any other broker.
//
// # A lost connection
//
// A lease is in the row, and belongs to no connection. So a delivery outlives a broken connection,
// and can be settled over another one until its lease ends.
//
//   - If a claim commits and its answer is lost, the rows are due again when the lease ends.
//   - If the answer to Ack is lost, the worker calls Ack again. If that finds no leased row, it asks
//     whether the message is acknowledged, and takes that as success.
//   - A late Ack returns broker.ErrLost and changes nothing. Its statement demands the delivery's
//     lease ID, and a due_at in the future by the database's clock.
//
// # A stop
//
// Close ends Receive, but a running claim gets claimGrace to finish. Close then waits for the
// running calls of Ack, Nack and Extend, and gives back all unsettled deliveries. If the process is
// killed or the database is unreachable, these rows are due again when their leases end.
//
// # Goroutines and locks
//
// A source polls only in Receive, and Source.receiving lets one Receive run at a time. Ack, Nack
// and Extend wait for Source.batcher. Its one goroutine runs while calls are waiting, and joins
// equal operations into one statement. Each lease has a timer.
//
// Source.mu guards the set of unsettled deliveries. A lease that ends takes Source.mu while it
// holds its own lock, so don't settle or lose a delivery with Source.mu held. On SQLite, the
// sources and publishers of a Broker take turns to write (Broker.write in database.go).
//
// # Publishing
//
// Publish (publisher.go) inserts rows, and a message counts as sent when they are committed. With
// PublishTx that is the COMMIT of the caller's transaction.
//
// # Words
//
//   - Position: the rising number that a row gets when it is inserted, before COMMIT.
//   - To claim: to lease due rows. It has nothing to do with the claim of a message's ID.
//   - Token: a random text for each claim. A lease ID is the token, "-" and the position.
//   - To nudge: to make the sources of the same Broker poll at once. It only saves time.
//   - To prune: to delete the acknowledged rows that are older than SourceConfig.Keep.
//   - MariaDB: the dialect schema.MariaDB, which covers MySQL too.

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
	ctx       context.Context // ends when Close is called
	nudged    chan struct{}   // has a value if the next poll must not wait
	batcher   adapter.Batcher[operation, *delivery]

	// These are guarded by receiving.
	nextPrune time.Time
	hasPolled bool // a poll has succeeded, so a later refusal is no mistake in the set-up

	mu        sync.Mutex
	unsettled map[*delivery]struct{}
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
		unsettled: map[*delivery]struct{}{},
	}
	s.statements = b.statements(s.config)
	s.ctx = s.receiving.Context()
	s.batcher.Settle = s.settle
	s.batcher.Size = maxSettle

	// Only the error matters here: it shows a missing table before the worker starts.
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

	pause := s.config.PollMin
	for {
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case s.ctx.Err() != nil:
			return nil, broker.ErrClosed
		}

		deliveries, err := s.poll(ctx, limit)
		if err != nil {
			return nil, s.pollProblem(ctx, err)
		}
		s.hasPolled = true

		// These rows are leased, so the caller gets them even if ctx has ended meanwhile.
		if len(deliveries) > 0 {
			return deliveries, nil
		}

		if s.waitForNudge(ctx, pause) {
			pause = s.config.PollMin
		} else {
			pause = min(2*pause, s.config.PollMax)
		}
	}
}

// pollProblem maps the error of a poll to the error of Receive. The worker waits after an outage,
// and ends after any other failure.
func (s *Source) pollProblem(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()

	case s.ctx.Err() != nil:
		return broker.ErrClosed

	case !s.hasPolled && sqlerror.ReadOnly(err):
		// If the server is read-only from the start, the URL probably names a standby. That is no
		// outage.
		return fmt.Errorf("yekbar/broker/sqlbroker: the queue %q: %w", s.config.Queue, readOnly(err))

	case s.hasPolled && isDenied(err):
		// A right that is missing from the start is a mistake. If it was taken away later, it may
		// come back.
		return fmt.Errorf("%w: the user has lost a right: %w", broker.ErrOutage, problem(err, "the queue %q", s.config.Queue))
	}
	return problem(err, "the queue %q", s.config.Queue)
}

// waitForNudge waits for about d, and reports whether the source was nudged.
func (s *Source) waitForNudge(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(about(d))
	defer timer.Stop()

	select {
	case <-s.nudged:
		return true
	case <-timer.C:
	case <-ctx.Done():
	case <-s.ctx.Done():
	}
	return false
}

// poll leases the messages that are due. After an error it returns no deliveries.
func (s *Source) poll(ctx context.Context, limit int) ([]broker.Delivery, error) {
	// If ctx ends or the source is closed, the claim goes on for claimGrace.
	claimCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	cancelAfterGrace := func() { time.AfterFunc(claimGrace, cancel) }
	stopWatchingCaller := context.AfterFunc(ctx, cancelAfterGrace)
	defer stopWatchingCaller()
	stopWatchingClose := context.AfterFunc(s.ctx, cancelAfterGrace)
	defer stopWatchingClose()

	if err := s.prune(claimCtx); err != nil {
		return nil, err
	}

	// The time is taken before the claim, so that no lease ends later here than in the database.
	start := time.Now()
	rows, token, err := s.claim(claimCtx, min(limit, maxClaim))
	if err != nil {
		return nil, err
	}

	deliveries := make([]broker.Delivery, len(rows))
	for i, r := range rows {
		deliveries[i] = s.deliver(r, token, start)
	}
	return deliveries, nil
}

// Close gives back all unsettled deliveries. The database stays open.
func (s *Source) Close(ctx context.Context) error {
	if !s.receiving.Close() {
		return nil
	}
	s.broker.removeSource(s)

	// This waits for the acknowledgements that are on their way, so that they come before the
	// give-back.
	s.batcher.Close()

	s.mu.Lock()
	unsettled := slices.Collect(maps.Keys(s.unsettled))
	s.mu.Unlock()
	for _, d := range unsettled {
		d.Lose(broker.ErrLost)
	}

	err := s.giveBack(ctx, unsettled)
	if err == nil && len(unsettled) > 0 {
		s.broker.Nudge(s.config.Queue)
	}

	// An outage is no failure of Close. The messages are delivered again when their leases end.
	err = problem(err, "giving back %d deliveries of the queue %q", len(unsettled), s.config.Queue)
	if errors.Is(err, broker.ErrOutage) {
		return ctx.Err()
	}
	return err
}
