package failpoint

import (
	"context"
	"database/sql/driver"
	"errors"
	"strings"
)

// A Point is a point in a transaction at which a process can be killed.
type Point string

const (
	BeforeCommit Point = "before COMMIT" // COMMIT was not sent yet
	AfterCommit  Point = "after COMMIT"  // the server has confirmed COMMIT, but the driver has not returned yet
)

// Wrap returns a connector that calls reached at both points of a transaction.
// kind returns what kind of transaction a statement belongs to, or "" if the
// statement doesn't show it. A transaction without a kind has no points.
// reached may kill the process.
func Wrap(c driver.Connector, kind func(query string) string, reached func(kind string, p Point)) driver.Connector {
	return &connector{c, kind, reached}
}

type connector struct {
	driver.Connector
	kind    func(string) string
	reached func(string, Point)
}

func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	in, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &conn{Conn: in, kind: c.kind, reached: c.reached}, nil
}

// conn wraps a connection. It forwards the optional interfaces that
// database/sql looks for.
type conn struct {
	driver.Conn
	kind    func(string) string
	reached func(string, Point)
	open    string // the kind of the open transaction; "": not known yet
}

func (c *conn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	b, ok := c.Conn.(driver.ConnBeginTx)
	if !ok {
		return nil, errors.New("failpoint: the driver has no BeginTx")
	}
	in, err := b.BeginTx(ctx, opts)
	if err != nil {
		return nil, err
	}
	c.open = ""
	return &tx{in, c}, nil
}

func (c *conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	c.see(query)
	p, ok := c.Conn.(driver.ConnPrepareContext)
	if !ok {
		return nil, errors.New("failpoint: the driver has no PrepareContext")
	}
	return p.PrepareContext(ctx, query)
}

func (c *conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (result driver.Result, err error) {
	e, ok := c.Conn.(driver.ExecerContext)
	if !ok {
		return nil, errors.New("failpoint: the driver has no ExecContext")
	}
	if text := strings.TrimSuffix(normal(query), "; END"); text == "COMMIT" || strings.HasSuffix(text, "; COMMIT") {
		// Yekbar's stores send COMMIT as SQL. On PostgreSQL a check comes
		// before it, and on MariaDB it ends a block.
		err = c.commit(func() error {
			result, err = e.ExecContext(ctx, query, args)
			return err
		})
		return result, err
	}
	c.see(query)
	return e.ExecContext(ctx, query, args)
}

func (c *conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	c.see(query)
	q, ok := c.Conn.(driver.QueryerContext)
	if !ok {
		return nil, errors.New("failpoint: the driver has no QueryContext")
	}
	return q.QueryContext(ctx, query, args)
}

func (c *conn) Ping(ctx context.Context) error {
	if p, ok := c.Conn.(driver.Pinger); ok {
		return p.Ping(ctx)
	}
	return nil
}

func (c *conn) ResetSession(ctx context.Context) error {
	if r, ok := c.Conn.(driver.SessionResetter); ok {
		return r.ResetSession(ctx)
	}
	return nil
}

func (c *conn) IsValid() bool {
	if v, ok := c.Conn.(driver.Validator); ok {
		return v.IsValid()
	}
	return true
}

func (c *conn) CheckNamedValue(v *driver.NamedValue) error {
	if n, ok := c.Conn.(driver.NamedValueChecker); ok {
		return n.CheckNamedValue(v)
	}
	return driver.ErrSkip
}

// Unwrap returns the driver's own connection.
func (c *conn) Unwrap() driver.Conn { return c.Conn }

func (c *conn) see(query string) {
	// On MariaDB the same text may also have the transaction's first statement.
	if text := normal(query); strings.HasPrefix(text, "BEGIN") || strings.HasPrefix(text, "START TRANSACTION") {
		c.open = ""
	}
	if c.open == "" {
		c.open = c.kind(query)
	}
}

func normal(query string) string { return strings.ToUpper(strings.Trim(query, "; \n\t")) }

type tx struct {
	driver.Tx
	conn *conn
}

func (t *tx) Commit() error { return t.conn.commit(t.Tx.Commit) }

func (c *conn) commit(send func() error) error {
	kind := c.open
	if kind == "" {
		return send()
	}
	c.reached(kind, BeforeCommit)
	if err := send(); err != nil {
		return err
	}
	c.reached(kind, AfterCommit)
	return nil
}
