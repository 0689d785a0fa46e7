package txdb

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/sql/sqlconn"
)

// A txConn is a connection of DB. After BeginTx it is also its own driver.Tx.
type txConn struct {
	db     *txConnector
	begun  context.Context // that of BeginTx; nil outside a transaction
	locals []local         // of that transaction
}

var (
	_ driver.ConnBeginTx        = (*txConn)(nil)
	_ driver.ConnPrepareContext = (*txConn)(nil)
	_ driver.ExecerContext      = (*txConn)(nil)
	_ driver.QueryerContext     = (*txConn)(nil)
	_ driver.NamedValueChecker  = (*txConn)(nil)
)

// dbSavepoint needs no number, because there is one at a time.
const dbSavepoint = "SAVEPOINT yekbar_db"

// endTimeout bounds Commit and Rollback, which the caller's context can't cancel.
const endTimeout = 15 * time.Second

// inTurn calls send while nobody else uses the transaction.
func inTurn[T any](ctx context.Context, c *txConn, send func(context.Context) (T, error)) (result T, err error) {
	if ctx.Done() == nil {
		ctx = c.db.ctx
	}
	if c.begun == nil {
		if err := c.db.takeTurn(ctx); err != nil {
			return result, err
		}
		defer func() { <-c.db.turn }()
	}
	c.db.wire.Lock()
	defer c.db.wire.Unlock()
	if c.db.ended {
		return result, errEnded
	}
	return send(ctx)
}

// runStatement calls send in its turn, with the arguments as the caller gave them.
func runStatement[T any](ctx context.Context, c *txConn, query string, args []driver.NamedValue, send func(context.Context, []any) (T, error)) (T, error) {
	values := make([]any, len(args))
	for i, a := range args {
		values[i] = a.Value
		if a.Name != "" {
			values[i] = sql.Named(a.Name, a.Value)
		}
	}
	return inTurn(ctx, c, func(ctx context.Context) (result T, err error) {
		if err := c.noteLocals(ctx, query, values); err != nil {
			return result, err
		}
		return send(ctx, values)
	})
}

func (c *txConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return runStatement(ctx, c, query, args, func(ctx context.Context, args []any) (driver.Result, error) {
		return c.db.tx.ExecContext(ctx, query, args...)
	})
}

func (c *txConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return runStatement(ctx, c, query, args, func(ctx context.Context, args []any) (driver.Rows, error) {
		return readRows(c.db.tx.QueryContext(ctx, query, args...))
	})
}

func (c *txConn) Prepare(query string) (driver.Stmt, error) { return c.PrepareContext(c.db.ctx, query) }

func (c *txConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	return inTurn(ctx, c, func(ctx context.Context) (driver.Stmt, error) {
		s, err := c.db.tx.PrepareContext(ctx, query)
		return txStmt{c, s, query}, err
	})
}

// CheckNamedValue leaves the arguments to the real driver.
func (c *txConn) CheckNamedValue(*driver.NamedValue) error { return nil }

func (c *txConn) Close() error { return nil }

func (c *txConn) Begin() (driver.Tx, error) { return c.BeginTx(c.db.ctx, driver.TxOptions{}) }

func (c *txConn) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	if level := sql.IsolationLevel(o.Isolation); level > c.db.isolation {
		return nil, fmt.Errorf("sqlstore: DB can't begin with the isolation level %v inside a transaction that has %v: set Config.Isolation", level, c.db.isolation)
	}
	if err := c.db.takeTurn(ctx); err != nil {
		return nil, err
	}
	c.begun = ctx
	if _, err := c.ExecContext(ctx, dbSavepoint, nil); err != nil {
		c.leave()
		return nil, err
	}
	c.db.unended.Add(1)
	return c, nil
}

func (c *txConn) Commit() error { return c.end("RELEASE ") }

func (c *txConn) Rollback() error {
	c.locals = nil // ROLLBACK TO ends them
	return c.end("ROLLBACK TO ", "RELEASE ")
}

func (c *txConn) end(verbs ...string) error {
	defer c.leave()
	// When its context ends, database/sql rolls back in another goroutine. That can also
	// undo later changes of the handler, so the attempt must fail.
	interrupted := c.begun.Err() != nil
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.db.ctx), endTimeout)
	defer cancel()
	for _, verb := range verbs {
		if _, err := c.ExecContext(ctx, verb+dbSavepoint, nil); err != nil {
			return err
		}
	}
	if err := c.endLocals(ctx); err != nil {
		return fmt.Errorf("sqlstore: Commit on DB: %w", err)
	}
	if !interrupted {
		c.db.unended.Add(-1)
	}
	return nil
}

func (c *txConn) leave() {
	c.begun = nil
	c.locals = nil
	<-c.db.turn
}

// A txStmt is a prepared statement of DB.
type txStmt struct {
	conn  *txConn
	stmt  *sql.Stmt
	query string
}

func (s txStmt) NumInput() int { return -1 } // the real driver counts

func (s txStmt) Close() error {
	s.conn.db.wire.Lock()
	defer s.conn.db.wire.Unlock()
	return s.stmt.Close()
}

func (s txStmt) Exec(args []driver.Value) (driver.Result, error) {
	return s.ExecContext(s.conn.db.ctx, sqlconn.NamedValues(args))
}

func (s txStmt) Query(args []driver.Value) (driver.Rows, error) {
	return s.QueryContext(s.conn.db.ctx, sqlconn.NamedValues(args))
}

func (s txStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return runStatement(ctx, s.conn, s.query, args, func(ctx context.Context, args []any) (driver.Result, error) {
		return s.stmt.ExecContext(ctx, args...)
	})
}

func (s txStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return runStatement(ctx, s.conn, s.query, args, func(ctx context.Context, args []any) (driver.Rows, error) {
		return readRows(s.stmt.QueryContext(ctx, args...))
	})
}
