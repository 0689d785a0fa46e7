package worker

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/handling"
)

// Adaptive, as Config.Batch, lets the worker find the batch size itself. A
// transaction then takes as many waiting messages as its handlers can finish in
// about 10 ms, and at most 100. If handlers are slow, or keep failing, each
// message gets its own transaction, so that nobody holds locks for long.
//
// If batches need each other's rows, they give way early, and no message loses an
// attempt. While that is frequent, each message gets its own transaction, or batches
// take turns if that is faster. On PostgreSQL a batch gives way after 50 to 500 ms, or
// after a shorter lock_timeout of the session. MariaDB and MySQL notice a deadlock at
// once, and need no such limit.
//
// The handler must not depend on a transaction of its own. The consumer notices
// most state that lasts until COMMIT, and then stops sharing: see
// [yekbar.SharingError]. It can't notice that now() is the same for a whole batch,
// or that locks are held until its end. SharingError has the full list.
const Adaptive = -1

const (
	adaptiveLargest = 100
	// The handlers of an adaptive batch may take adaptiveTime together. If the
	// database is busy, BEGIN, the claims and COMMIT take long. Then the
	// handlers may take four times as long as those, because larger batches
	// relieve the database. The whole batch takes adaptiveMaxTime at most.
	adaptiveTime     = 10 * time.Millisecond
	adaptiveMaxTime  = 100 * time.Millisecond
	adaptiveOverhead = 4
)

// A sharer is a consumer that tells when its messages can no longer share transactions.
type sharer interface {
	WhyAlone() error
}

var _ sharer = (*yekbar.Consumer[int])(nil)

// A batchSize is the largest number of messages that the next transaction may
// take.
type batchSize struct {
	adaptive bool
	largest  int
	size     atomic.Int64
	consumer sharer // nil: the Processor doesn't tell

	mu        sync.Mutex // guards the rest
	conflicts conflicts
	singly    bool // the size is 1 because of conflicts
}

func newBatchSize(c flowLimits, p any) *batchSize {
	b := &batchSize{largest: c.batch}
	b.consumer, _ = p.(sharer)
	b.size.Store(int64(c.batch))
	if c.adaptive {
		b.adaptive = true
		b.largest = min(adaptiveLargest, c.prefetch)
		b.conflicts.handlers = time.Duration(c.handlers)
		b.size.Store(1)
	}
	return b
}

func (b *batchSize) now() int { return int(b.size.Load()) }

func (b *batchSize) isAdaptive() bool { return b.adaptive }

// LogValue makes every slog.Handler log the configured size, or "adaptive".
func (b *batchSize) LogValue() slog.Value {
	if b.adaptive {
		return slog.StringValue("adaptive")
	}
	return slog.IntValue(b.largest)
}

// learn adjusts the size after a batch that took so long.
func (b *batchSize) learn(results []yekbar.BatchResult, leaseLost bool, took time.Duration, p pace) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := len(results)
	wasSingly := b.singly
	if b.adaptive {
		at := time.Now()
		b.conflicts.learn(at, n, took)
		b.singly = b.conflicts.way(at, p.handler) == handling.Singly
	}
	now := b.now()
	next := now
	switch {
	case b.singly, b.consumer != nil && b.consumer.WhyAlone() != nil:
		next = 1
	case leaseLost || b.failed(results):
		next = now / 2
	case wasSingly && b.conflicts.turns: // small batches in turns would be slower than single messages
		next = b.largest
	case !b.adaptive:
		next = now + 1
	case n >= now: // a smaller batch doesn't show that more would fit
		next = 2 * now
	}
	if b.adaptive {
		next = min(next, fitsBatch(p))
	}
	b.size.Store(int64(min(max(next, 1), b.largest)))
}

// fitsBatch returns how many messages an adaptive batch may have in the time it may take.
func fitsBatch(p pace) int {
	forHandlers := min(max(adaptiveTime, adaptiveOverhead*p.overhead), adaptiveMaxTime)
	return min(
		int(forHandlers/max(p.handler, 1)),
		int(adaptiveMaxTime/max(p.message, 1)), // statements may run after the handlers, as with pgxstore.Queue
	)
}

// failed reports whether a smaller batch should be next. A fixed size shrinks
// only after errors that large batches cause, such as deadlocks.
func (b *batchSize) failed(results []yekbar.BatchResult) bool {
	for _, r := range results {
		if (b.adaptive && r.Err != nil) || errors.Is(r.Err, yekbar.ErrTransient) || errors.Is(r.Err, yekbar.ErrTimeout) {
			return true
		}
	}
	return false
}
