package redisbroker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// How the adapter works
//
// Redis remembers which entries it has delivered to a group, and which of them are not
// acknowledged. But it has no leases, and it never delivers an entry again by itself. The sources
// build both from the idle time of a pending entry, with the Lua scripts of scripts.go.
//
// # From the stream to the worker and back
//
//  1. Fetch (receive.go). At intervals, Receive claims pending entries that were idle for a lease.
//     It also reads new entries. If it finds neither, it waits for a blocking read of one entry.
//  2. Deliver (delivery.go, message.go). Each entry becomes a delivery with an adapter.Lease.
//     Extend sets the entry's idle time back to zero.
//  3. Acknowledge (delivery.go). After COMMIT the worker calls Ack. A script checks that the entry
//     still has the owner and the count of this delivery, and runs XACK. The message is
//     acknowledged when that script has run, and Ack waits for its answer.
//  4. Or give back (giveback.go). After the same check, Nack moves the entry to the consumer
//     yekbar-returned. The entry stays pending, with an idle time that reaches a lease when the
//     delay is over. Any source of the group can then claim it. A delay longer than a lease also
//     needs a timer of this source, so the entry can come early if the source ends.
//
// While it reads new entries, the source also looks for entries that were removed unread (loss.go).
//
// # A lost connection
//
// A pending entry belongs to a consumer's name, not to a connection. So a delivery outlives a
// broken connection, and can be settled over a new one until its lease ends. The client library
// reconnects, but it never repeats a command that the server may have run (command.go).
//
//   - If the answer to a read or a claim is lost, its entries are pending. A source claims them
//     after a lease.
//   - If the answer to Ack is lost, the worker calls Ack again. If the entry is not pending then,
//     Ack takes that as success.
//   - A late Ack returns broker.ErrLost and acknowledges nothing. Either the adapter.Lease has
//     ended, or the script finds another owner or count.
//
// # A stop
//
// Close ends Receive, waits for the blocking read, and stops the timers of delays. It then gives
// back the unsettled deliveries with one script, and removes its consumer. If the process is
// killed or the server is unreachable, other sources claim the entries after a lease.
//
// # Goroutines and locks
//
// Receive, Ack, Nack and Extend run in the goroutines of their callers. The blocking read has a
// goroutine of its own. Each lease has a timer, and so has each entry that waits for a delay.
//
// Source.receiving lets one Receive run at a time. Source.mu guards the sets of deliveries and
// delays, and is never held during a command. A lease that ends takes Source.mu while it holds its
// own lock, so don't settle or lose a delivery with Source.mu held.
//
// # Publishing
//
// Publish (publisher.go) sends an XADD for each message, in pipelines. A message counts as sent
// when the server has answered with the ID of its entry. Publish doesn't wait for replicas, and the
// server's settings decide whether the entry is on the disk by then.
//
// # Words
//
//   - Entry: a message in a stream. It has an ID and fields.
//   - Consumer: a name in a group of Redis, not a yekbar.Consumer. Each source has its own.
//   - Pending: delivered to the group, and not acknowledged. A pending entry has an owner, which is
//     a consumer, a count of deliveries, and an idle time.
//   - Idle time: the time since a pending entry was last delivered, unless XCLAIM has set it.
//   - To claim: to take a pending entry over, with XCLAIM. It has nothing to do with the claim of a
//     message's ID in the database.
//   - Trimmed entry: a pending entry that the stream has removed. It is delivered without a
//     message, so that the worker records the loss. Its owner is neither changed nor checked.
//   - Gap: entries that the stream has removed before the group read them.

const (
	// consumerPrefix begins the names of Yekbar's consumers.
	consumerPrefix = "yekbar-"
	// returnedConsumer owns entries that were given back.
	returnedConsumer = consumerPrefix + "returned"
	// maxBlock limits one blocking read, and so how long Close waits.
	maxBlock = time.Second
	// callTimeout limits the calls of Close to the server.
	callTimeout = 5 * time.Second
)

// A Source receives from a consumer group, as a consumer with a name of its own. If it was
// made by NewSource, the caller closes the client, after the source.
type Source struct {
	client       redis.UniversalClient
	ownedClient  io.Closer // the client, if Close closes it; else nil
	config       SourceConfig
	queueIDs     []string
	consumer     string
	trimmedCount atomic.Int64
	losses       adapter.Losses
	bookmark     atomic.Pointer[bookmark]
	backlog      adapter.Backlog
	ensures      bool // the URL has ensure=true
	createdGroup bool // OpenSource has created the group

	receiving *adapter.ReceiveLock
	ctx       context.Context // ends when Close is called
	wake      chan struct{}   // gets a value when an entry that was given back is due
	timers    sync.WaitGroup  // running timers of delays

	// These are guarded by receiving.
	blockingRead *blockingRead // nil if none is running
	nextClaim    time.Time     // when to look for entries to claim
	nextCleanup  time.Time     // when to look for consumers to remove
	hasRead      bool          // a read has worked, so a later refusal is no mistake in the set-up
	nextLossLook time.Time     // when to look for a loss before a blocking read
	lostUpTo     entryID       // the end of the last loss that was reported

	mu         sync.Mutex
	unsettled  map[*delivery]struct{}
	trimmedIDs map[string]struct{}        // trimmed entries that are delivered or delayed, which claim must skip
	delays     map[*delayedEntry]struct{} // entries that were given back with a delay
}

var (
	_ broker.Source     = (*Source)(nil)
	_ broker.Positioner = (*Source)(nil)
	_ broker.Examined   = (*Source)(nil)
)

// NewSource returns a source for a consumer group, which must exist (see EnsureGroup). It
// needs Redis 6.2 or later. The client keeps its own timeouts, which count for a whole
// request, however slow the link is.
func NewSource(ctx context.Context, client redis.UniversalClient, c SourceConfig) (*Source, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}

	s := &Source{
		client:     client,
		config:     c.withDefaults(),
		consumer:   consumerName(),
		receiving:  adapter.NewReceiveLock(),
		wake:       make(chan struct{}, 1),
		unsettled:  map[*delivery]struct{}{},
		trimmedIDs: map[string]struct{}{},
		delays:     map[*delayedEntry]struct{}{},
	}

	// Reading the position fails if the group is missing, or if the server is too old. s.ctx is
	// set only afterwards, because s.problem takes it as the sign of an open source.
	if _, err := s.position(ctx); err != nil {
		return nil, err
	}

	s.queueIDs = s.readQueueIDs(ctx)
	s.ctx = s.receiving.Context()
	s.nextCleanup = time.Now().Add(s.cleanupInterval())
	return s, nil
}

// SharedSettings implements broker.Agreeing.
func (s *Source) SharedSettings() map[string]string {
	return map[string]string{"lease": s.config.Lease.String()}
}

// Capabilities describes how the server treats this group's messages. Redelivery is
// unknown: an unacknowledged entry is delivered again for as long as the stream keeps it.
func (s *Source) Capabilities() broker.Capabilities {
	return broker.Capabilities{
		StableID:     true,
		Counts:       true,
		NackDelay:    true,
		Lease:        s.config.Lease,
		Extendable:   true,
		Order:        broker.Unordered, // redelivered messages come late, and consumers share the messages
		ConfirmsAck:  true,
		Subscription: "redis " + s.config.Stream + "/" + s.config.Group,
	}
}

// Consumer returns the source's consumer name in the group.
func (s *Source) Consumer() string { return s.consumer }

// Trimmed returns how many lost messages this source has acknowledged: the stream had
// removed their entries before anybody acknowledged them.
func (s *Source) Trimmed() int64 { return s.trimmedCount.Load() }

// Receive claims entries that other consumers have left unsettled for a lease, and reads
// new ones, at most limit together. If there are none, it waits. Concurrent calls take
// turns.
func (s *Source) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/broker/redisbroker: Receive with limit %d: at least 1 is needed", limit)
	}

	if err := s.receiving.Lock(ctx); err != nil {
		return nil, err
	}
	defer s.receiving.Unlock()

	fetched, err := s.fetch(ctx, limit)

	// An error that comes with deliveries is dropped. If it lasts, the next call returns it.
	if len(fetched) > 0 {
		s.hasRead = true
		deliveries := make([]broker.Delivery, len(fetched))
		for i, d := range fetched {
			deliveries[i] = d
		}
		return deliveries, nil
	}

	switch {
	case s.ctx.Err() != nil:
		return nil, broker.ErrClosed
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case s.hasRead && mayBeForbidden(err):
		// A right that is missing from the start ends the worker. If it was taken away later, the
		// worker waits until it is back.
		err = fmt.Errorf("%w: the server refuses a command that has worked before: %w", broker.ErrOutage, err)
	}
	return nil, s.problem(err, "receiving")
}

// Close gives back all unsettled deliveries, and removes the source's consumer from the
// group. A running read ends within a second. It closes the client only if OpenSource made
// it. With your own client, a command that was sent outlasts ctx, up to the client's ReadTimeout.
func (s *Source) Close(ctx context.Context) error {
	if !s.receiving.Close() {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, maxBlock+callTimeout)
	defer cancel()

	// The client library ignores the context while it waits for a reply. Closing the client ends
	// that wait. The error is not lost here: the last line gets it from closeOwned again.
	closeOwned := sync.OnceValue(func() error { return closeClient(s.ownedClient) })
	stopWatching := context.AfterFunc(ctx, func() { _ = closeOwned() })
	defer stopWatching()

	// The blocking read may still get an entry, which must be given back with the others.
	if s.blockingRead != nil {
		select {
		case <-s.blockingRead.done:
		case <-ctx.Done():
		}
	}

	s.mu.Lock()
	for delayed := range s.delays {
		delayed.stop()
	}
	unsettled := slices.Collect(maps.Keys(s.unsettled))
	s.mu.Unlock()
	s.timers.Wait()

	// The script leaves the consumer in the group if it still owns a pending entry.
	err := s.giveBackAll(ctx, unsettled)
	if err == nil {
		_, err = s.script(ctx, removeScript, s.consumer, 0, "")
	}

	// An unreachable server is no failure of Close. Other sources claim the entries after the
	// lease, and remove the consumer.
	if isUnreachable(classify(err)) {
		err = nil
	}
	return errors.Join(s.problem(err, "closing"), closeOwned())
}

// consumerName returns a new name for each source, so that no source is taken for an
// earlier one. The name shows operators where the source runs.
func consumerName() string {
	host, err := os.Hostname()
	if err != nil {
		host = "host"
	}
	return fmt.Sprintf("%s%s-%d-%s", consumerPrefix, host, os.Getpid(), strings.ToLower(rand.Text()[:8]))
}

// script runs a script on the stream. The first argument of each script is the group.
func (s *Source) script(ctx context.Context, sc script, args ...any) (any, error) {
	return sc.run(ctx, s.client, s.config.Stream, append([]any{s.config.Group}, args...)...)
}

// problem returns err with what failed, and with the group and the stream.
func (s *Source) problem(err error, doing string) error {
	isOpen := s.ctx != nil
	if isOpen && meaningOf(err) == noGroup {
		return s.explainDeleted(err)
	}
	return problem(err, "%s, group %q of the stream %q", doing, s.config.Group, s.config.Stream)
}

// wakeReceive makes the waiting Receive, or the next one, look for entries to claim at once.
func (s *Source) wakeReceive() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// closeClient closes the client of OpenSource or OpenPublisher.
func closeClient(c io.Closer) error {
	if c == nil {
		return nil
	}
	return c.Close()
}
