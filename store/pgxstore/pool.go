package pgxstore

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
)

// Pool implements storage.Backend, so that workers can divide the connections. It returns the
// *pgxpool.Pool and its limit.
func (s *backend) Pool() (pool any, connections int) { return s.pool.Pool, s.connections }

// acquire takes a connection from the pool for a transaction.
func (s *backend) acquire(ctx context.Context) (*pgxpool.Conn, error) {
	s.waits.waiting.Add(1)
	conn, err := s.pool.Acquire(ctx)
	s.waits.waiting.Add(-1)
	if err != nil {
		if ctx.Err() != nil { // the pool's statistics count only these
			s.waits.addOwn()
		}
		return nil, s.acquireError(ctx, err)
	}
	s.waits.acquired.Add(1)
	return conn, nil
}

// acquireError is connectError for the pool. It wraps a *yekbar.BusyError if ctx
// ended while all connections were in use.
func (s *backend) acquireError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		err = withBusy(s.pool.Pool, err)
	}
	return connectError(ctx, err)
}

// withBusy wraps a *yekbar.BusyError into err if all connections are in use.
func withBusy(pool *pgxpool.Pool, err error) error {
	if stat := pool.Stat(); stat.AcquiredConns() >= stat.MaxConns() {
		return fmt.Errorf("%w: %w", &yekbar.BusyError{Connections: int(stat.MaxConns())}, err)
	}
	return err
}

// poolExhausted returns a *yekbar.BusyError if a handler ran out of time because
// it waited for a second connection of the pool. err is why the message failed.
//
// The sign for this is that somebody other than the store gave up waiting for a
// connection a moment ago, while all were in use. Otherwise the handler itself
// was slow, however busy the pool is.
func (s *backend) poolExhausted(ctx context.Context, tx *handlerTx, err error) error {
	ranOutOfTime := isContextError(err) || errors.Is(err, yekbar.ErrTimeout) || ctx.Err() != nil
	if tx.failure != nil || !ranOutOfTime {
		return nil //nolint:nilerr // the message failed for another reason
	}
	stat := s.pool.Stat()
	if !s.waits.othersGaveUp(stat.CanceledAcquireCount(), stat.AcquiredConns() >= stat.MaxConns()) {
		return nil
	}
	return &yekbar.BusyError{Connections: int(stat.MaxConns()), Handler: true}
}

// poolWaits tells who waits for the connections of a pool: the transactions of the stores
// over it, or others. The pool's own statistics count all of them together.
type poolWaits struct {
	waiting  atomic.Int64 // transactions that wait for a connection
	acquired atomic.Int64 // transactions that got one

	behindPooler atomic.Bool // set by Check

	mu         sync.Mutex
	own        int64     // how often a store gave up
	others     int64     // how often others had given up at the last look
	othersGrew time.Time // when a look found that others had grown
	lastFull   time.Time // when a look found all connections in use

	othersAcquired int64 // connections that others had got at the last look
	yields         int   // how many more transactions return theirs for that
}

const (
	// keepFor is how much longer anybody waits for a connection because transactions
	// pass theirs on. The pool also ends old connections only when they return.
	keepFor = 100 * time.Millisecond
	// keepBehindPooler is shorter, because the store can't see a pooler's other clients wait.
	keepBehindPooler = 5 * time.Millisecond
	// yieldsEach is how many transactions return their connections to a full pool after
	// somebody else has used it.
	yieldsEach = 16
)

// mayKeep reports whether a connection that has been out of the pool for a time may serve
// one more transaction. Others who use a full pool often, such as a relay or the service's
// requests, get their turns as if no connection were kept.
func (w *poolWaits) mayKeep(stat *pgxpool.Stat, out time.Duration) bool {
	if w.behindPooler.Load() && out >= keepBehindPooler {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if others := stat.AcquireCount() - w.acquired.Load(); others > w.othersAcquired {
		w.othersAcquired = others
		w.yields = yieldsEach
	}
	if w.yields > 0 {
		w.yields--
		if stat.AcquiredConns() >= stat.MaxConns() {
			return false
		}
	}
	connections := time.Duration(stat.MaxConns())
	return out < keepFor*connections/(connections+time.Duration(w.waiting.Load())) //nolint:durationcheck // connections is a count
}

// allWaits has a *poolWaits for each pool that is still in use, by its
// weak.Pointer.
var allWaits sync.Map

func waitsOf(pool *pgxpool.Pool) *poolWaits {
	key := weak.Make(pool)
	w, known := allWaits.LoadOrStore(key, &poolWaits{})
	if !known && pool != nil {
		runtime.AddCleanup(pool, func(key weak.Pointer[pgxpool.Pool]) { allWaits.Delete(key) }, key)
	}
	return w.(*poolWaits)
}

func (w *poolWaits) addOwn() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.own++
}

// othersGaveUp reports whether others gave up within the last second, and the
// pool was full then. all is how often anybody has given up; full tells that all
// connections are in use.
//
// It looks back a second because handlers that wait for each other give up
// together. The first of them have returned their connections before the store
// looks at the last.
func (w *poolWaits) othersGaveUp(all int64, full bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	others := all - w.own
	if others > w.others {
		w.othersGrew = time.Now()
	}
	if full {
		w.lastFull = time.Now()
	}
	w.others = others
	return time.Since(w.othersGrew) < time.Second && time.Since(w.lastFull) < time.Second
}
