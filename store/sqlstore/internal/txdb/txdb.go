// Package txdb is a database/sql driver whose connections all share one open transaction. A
// transaction on such a connection is a savepoint.
//
// In this package, DB means the *sql.DB over this driver. The comment of sqlstore.DB says how it
// differs from a pool.
package txdb

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/store/schema"
)

// A SharedTx is a transaction that the connections of DB share.
type SharedTx struct {
	tx        *sql.Tx
	dialect   schema.Dialect // "" if no store has begun tx
	isolation sql.IsolationLevel
	// turn is full during a statement, and from Begin to its end. So a Rollback never
	// undoes the statement of another goroutine.
	turn    chan struct{}
	wire    sync.Mutex   // held while tx is in use
	unended atomic.Int32 // calls of Begin without a successful Commit or Rollback
	// leak is the context of a handler that has a setting which Commit could not end. Until
	// it ends, statements are refused. wire protects it.
	leak        context.Context
	leakRefused atomic.Bool
}

// New shares tx. d is "" if the database is not known.
func New(tx *sql.Tx, d schema.Dialect, isolation sql.IsolationLevel) *SharedTx {
	return &SharedTx{tx: tx, dialect: d, isolation: isolation, turn: make(chan struct{}, 1)}
}

// OpenDB returns a *sql.DB over the transaction. It is closed when ctx or alive ends.
// Statements without a context of their own get ctx.
func (s *SharedTx) OpenDB(ctx, alive context.Context) *sql.DB {
	c := &txConnector{SharedTx: s, ctx: ctx}
	c.open, c.close = context.WithCancel(ctx)
	context.AfterFunc(alive, c.close)
	db := sql.OpenDB(c)
	context.AfterFunc(c.open, func() { db.Close() })
	return db
}

// Err returns a mistake of the handler that forbids COMMIT, or nil.
func (s *SharedTx) Err() error {
	switch {
	case s.leakRefused.Load():
		return errLeakedSetting
	case s.unended.Load() > 0:
		return errors.New("sqlstore: the handler began a transaction on sqlstore.DB or sqlstore.From and did not end it: call Commit or Rollback before its context ends, and return the error of Commit")
	}
	return nil
}

// A txConnector is the connector and the driver of DB.
type txConnector struct {
	*SharedTx
	ctx   context.Context // given to OpenDB
	open  context.Context // ends when the *sql.DB is closed
	close func()
	ended bool // by Access.Close; wire protects it
}

func (c *txConnector) Connect(context.Context) (driver.Conn, error) { return c.Open("") }
func (c *txConnector) Open(string) (driver.Conn, error)             { return &txConn{db: c}, nil }
func (c *txConnector) Driver() driver.Driver                        { return c }

func (c *txConnector) Close() error {
	c.close()
	return nil
}

func (c *txConnector) takeTurn(ctx context.Context) error {
	select {
	case c.turn <- struct{}{}:
		return nil
	default:
	}
	select {
	case c.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
	case <-c.open.Done():
		ctx = c.open
	}
	return fmt.Errorf("sqlstore: DB waited for a statement or transaction that runs on it; between Begin and Commit, use only that transaction: %w", ctx.Err())
}
