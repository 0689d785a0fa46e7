package httpkey

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/handlertx"
	"github.com/yekbar-go/yekbar/internal/run/patience"
	"github.com/yekbar-go/yekbar/internal/run/weakmap"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Requests wait for a connection in a line of their own, and not in the pool. The pool's line has
// no limit, and serves the clients that are about to give up; see package patience. Workers and
// relays would also have to wait behind all requests.
//
// A pool without a limit has no line, so nothing limits its requests under overload. With sqlstore,
// the user must therefore call SetMaxOpenConns.

// mostWaiting limits a line. A waiting request takes about 40 KiB, with its HTTP connection.
const mostWaiting = 2000

// lines has one line for each pool, which the Handlers over that pool share.
var lines weakmap.Map[line]

// A queuedStore lets each transaction wait for its turn. As a store, it comes after the wait for
// another copy of the request, and its wait counts as the consumer's wait for a connection.
type queuedStore[Tx any] struct {
	yekbar.Store[Tx]
	pool      storage.Backend
	oneWriter bool
}

// withLine returns s with a line. backend is that of s, or nil if s is no store.
func withLine[Tx any](s yekbar.Store[Tx], backend storage.Backend) yekbar.Store[Tx] {
	if backend == nil {
		return s
	}
	return &queuedStore[Tx]{Store: s, pool: backend, oneWriter: storage.HasOneWriter(backend)}
}

// Unwrap returns the store itself. The embedded method would skip it, and so hide the methods of a
// wrapper from yekbar.Find.
func (s *queuedStore[Tx]) Unwrap() any { return s.Store }

// Attempt implements yekbar.Store.
func (s *queuedStore[Tx]) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, Tx, []int) error) ([]yekbar.Claimed, error) {
	pool, connections := s.pool.Pool()
	turns := connections
	if s.oneWriter {
		turns = 1
	}
	if turns == 0 { // the pool has no limit
		return s.Store.Attempt(ctx, claims, fn)
	}

	line, arrivedAt := lines.Of(pool), time.Now()
	if err := line.enter(ctx, turns); err != nil {
		return nil, fmt.Errorf("%w: %w", err, &yekbar.BusyError{Connections: connections})
	}
	leave := sync.OnceFunc(func() { line.leave(ctx, arrivedAt) })
	defer leave()

	return s.Store.Attempt(ctx, claims, func(ctx context.Context, tx Tx, fresh []int) error {
		// A function that is stuck must not keep its turn, because the pool may get its connection back.
		// This context ends after Config.Timeout.
		ctx = handlertx.Connected(ctx)
		stop := context.AfterFunc(ctx, leave)
		defer stop()
		return fn(ctx, tx, fresh)
	})
}

// A line gives out turns, one for each connection of a pool.
type line struct {
	mu       sync.Mutex
	turns    int
	running  int       // requests with a turn
	waiting  []*waiter // the oldest first
	patience patience.Estimate
}

type waiter struct {
	arrivedAt time.Time
	granted   chan struct{}
}

var errLineFull = fmt.Errorf("yekbar/httpkey: %d requests wait for the database already", mostWaiting)

// enter waits for a turn until ctx ends. If it returns nil, the caller must call leave.
func (l *line) enter(ctx context.Context, turns int) error {
	w := l.join(turns)
	if w == nil {
		return errLineFull
	}

	select {
	case <-w.granted:
	case <-ctx.Done():
		if l.withdraw(w) {
			return fmt.Errorf("yekbar/httpkey: waiting behind other requests: %w", ctx.Err())
		}
	}
	return nil
}

// join returns nil if the line is full. The pool's size may have changed, so it also sets the turns.
func (l *line) join(turns int) *waiter {
	l.mu.Lock()
	defer l.mu.Unlock()

	if len(l.waiting) >= mostWaiting {
		return nil
	}

	w := &waiter{arrivedAt: time.Now(), granted: make(chan struct{})}
	l.waiting = append(l.waiting, w)
	l.turns = turns
	l.grant()
	return w
}

// withdraw ends a wait. It returns false if the request has got its turn meanwhile.
func (l *line) withdraw(w *waiter) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	i := slices.Index(l.waiting, w)
	if i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}
	return i >= 0
}

// leave passes a request's turn on.
func (l *line) leave(ctx context.Context, arrivedAt time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if ctx.Err() != nil {
		l.patience.GaveUp(arrivedAt)
	}
	l.running--
	l.grant()
}

// grant gives out the free turns. The caller holds l.mu.
func (l *line) grant() {
	for l.running < l.turns && len(l.waiting) > 0 {
		i := l.patience.Next(len(l.waiting), func(i int) time.Time { return l.waiting[i].arrivedAt })
		close(l.waiting[i].granted)
		l.waiting = slices.Delete(l.waiting, i, i+1)
		l.running++
	}
}
