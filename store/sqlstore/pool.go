package sqlstore

import (
	"context"
	"database/sql"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
)

// A poolWait is how long the stores over a *sql.DB have waited for its
// connections. The pool's own statistics add up the waits of everybody.
type poolWait struct{ nanoseconds atomic.Int64 }

// Pool implements storage.Backend, so that workers can divide the connections. It returns the
// *sql.DB and its limit, or 0 if there is nothing to divide: SQLite has one writer.
func (s *backend) Pool() (pool any, connections int) {
	if s.dialect == SQLite {
		return s.db, 0
	}
	return s.db, s.db.Stats().MaxOpenConnections
}

// connect takes a connection from the pool.
func (s *backend) connect(ctx context.Context) (*sql.Conn, error) {
	// Unless the pool is exhausted it may open a connection. That takes time
	// too, but the pool doesn't count it as a wait.
	if s.exhausted() != nil {
		w := &ownWait{total: s.poolWait, since: time.Now()}
		defer w.record()
		ctx = context.WithValue(ctx, ownWaitKey{}, w)
	}
	return s.db.Conn(yekbar.Outside(ctx))
}

// An ownWait is one wait of a store for a connection.
//
// The pool counts a wait as soon as a connection is free, and then lets the driver ping it.
// During that ping, the wait would look like a handler's. So the guard records it before the
// ping. It finds the ownWait in the context, because database/sql passes on nothing else.
type ownWait struct {
	total *poolWait
	since time.Time
}

type ownWaitKey struct{}

// record adds the time since its last call to the total.
func (w *ownWait) record() {
	now := time.Now()
	w.total.nanoseconds.Add(int64(now.Sub(w.since)))
	w.since = now
}

// othersWaited returns how long everybody but the stores has waited for
// connections of the pool.
func (s *backend) othersWaited() time.Duration {
	return s.db.Stats().WaitDuration - time.Duration(s.poolWait.nanoseconds.Load())
}

// exhausted returns a *yekbar.BusyError if the pool has no connection left.
func (s *backend) exhausted() error {
	if stats := s.db.Stats(); stats.MaxOpenConnections > 0 && stats.InUse >= stats.MaxOpenConnections {
		return &yekbar.BusyError{Connections: stats.MaxOpenConnections}
	}
	return nil
}

// connectError explains why the pool gave no connection.
func (s *backend) connectError(ctx context.Context, err error) error {
	class := s.classifyBegin(ctx, nil, err)
	if class == nil && !dberr.FromServer(err) {
		class = yekbar.ErrUnavailable
	}
	if busy := s.exhausted(); busy != nil && dberr.ContextErr(ctx) != nil {
		class = busy
	}
	return sqlerror.StoreErrorf("no connection: %w", dberr.With(dberr.ContextErr(ctx), dberr.With(class, err)))
}

// giveBack returns a connection to the pool. (*sql.Conn).Close has no other error
// than that this was done before.
func giveBack(c *sql.Conn) { _ = c.Close() }
