package sqlstore

import (
	"context"
	"database/sql/driver"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// If a server's host vanishes, nothing tells its clients. The kernel gives a dial up after two
// minutes, and a statement after fifteen. Meanwhile each keeps its place in the pool. This file
// frees those places sooner, for all users of the pool.

const (
	// connectTimeout limits a dial with its login, if the caller has no deadline. That matters most
	// in a full pool, which opens its connections one at a time.
	connectTimeout = 30 * time.Second
	// stuckAfter is how long a driver's call may go on after its context has ended.
	stuckAfter = 5 * time.Second

	// A connection that was idle for pingAfter must answer a ping within pingTimeout. After two
	// failures database/sql opens a new connection, so a slow server costs only that.
	pingAfter   = 5 * time.Second
	pingTimeout = 2 * time.Second
)

// timeoutOption finds PostgreSQL's connect_timeout=60, and MySQL's timeout=1m.
var timeoutOption = regexp.MustCompile(`(?:^|[?& ])(?:connect_)?timeout *= *'?([\w.]+)`)

// ownConnectTimeout returns the time limit for connecting that the user has set, or 0.
func ownConnectTimeout(dsn string) time.Duration {
	value := os.Getenv("PGCONNECT_TIMEOUT")
	if found := timeoutOption.FindStringSubmatch(dsn); found != nil {
		value = found[1]
	}

	if seconds, err := strconv.Atoi(value); err == nil {
		return time.Duration(seconds) * time.Second
	}
	limit, _ := time.ParseDuration(value) // the driver reports a wrong value
	return limit
}

// connectInTime opens a connection of the driver. lib/pq ignores the context meanwhile, so the
// driver gets a goroutine that can be left behind.
func (c *guardConnector) connectInTime(ctx context.Context) (driver.Conn, error) {
	if _, limited := ctx.Deadline(); !limited && c.connectLimit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.connectLimit)
		defer cancel()
	}
	patience, giveUp := wait.Beyond(ctx, stuckAfter)
	defer giveUp()

	type result struct {
		conn driver.Conn
		err  error
	}
	done := make(chan result)
	go func() {
		conn, err := c.Connector.Connect(ctx)
		select {
		case done <- result{conn, err}:
		case <-patience.Done():
			if err == nil {
				_ = conn.Close() // nobody has used it
			}
		}
	}()

	select {
	case r := <-done:
		return r.conn, r.err
	case <-patience.Done():
		return nil, fmt.Errorf("the database has not answered a new connection: %w", ctx.Err())
	}
}

// OverNetwork implements sqlconn.Guard.
func (d *guardDriver) OverNetwork() { d.overNetwork.Store(true) }

// wentSilent reports whether a connection has stopped answering while it was in the pool. Without
// this test, each idle connection to a vanished host would cost one caller its whole time.
func (c *guardConn) wentSilent(ctx context.Context) bool {
	pinger, canPing := c.raw.(driver.Pinger)
	needsPing := c.driver.overNetwork.Load() && time.Since(c.idleSince) >= pingAfter
	if !canPing || !needsPing {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	stop := c.closeAfter(ctx, time.Second)
	defer stop()

	// lib/pq closes a connection whose answer comes late, but reports no error.
	return pinger.Ping(ctx) != nil || ctx.Err() != nil
}

// closeIfStuck closes the network connection if a driver's call doesn't return
// although its context has ended. lib/pq needs this: it asks the server to cancel
// and waits for the answer, which never arrives over a broken network. Call stop
// when the driver's call has returned.
func (c *guardConn) closeIfStuck(ctx context.Context) (stop func()) {
	return c.closeAfter(ctx, stuckAfter)
}

// closeAfter is closeIfStuck with the time that the call gets after the end of its context.
func (c *guardConn) closeAfter(ctx context.Context, grace time.Duration) (stop func()) {
	if !c.canWatch(ctx) {
		return func() {}
	}

	returned := make(chan struct{})
	detach := context.AfterFunc(ctx, func() {
		timer := time.NewTimer(grace)
		defer timer.Stop()
		select {
		case <-returned:
		case <-timer.C:
			c.hungUp.Store(true)
			_ = c.raw.Close() // the stuck call returns the error
		}
	})

	return func() {
		detach()
		close(returned)
	}
}

// canWatch reports whether a call with this context can be found stuck. A connection of SQLite
// must never be closed during a call.
func (c *guardConn) canWatch(ctx context.Context) bool {
	return c.driver.overNetwork.Load() && ctx.Done() != nil
}

// queryOutside sends a query outside the store's transactions, and watches it until its rows are
// closed.
func (c *guardConn) queryOutside(ctx context.Context, send func() (driver.Rows, error)) (driver.Rows, error) {
	stop := c.closeIfStuck(ctx)
	rows, err := send()
	if err != nil || !c.canWatch(ctx) {
		stop()
		return rows, err
	}
	return &guardRows{Rows: rows, afterClose: []func(){stop}}, nil
}

// end ends the user's transaction with the driver's method for text, which is COMMIT or ROLLBACK.
// These methods take no context. They get commitTimeout after the transaction's context has ended.
func (t userTx) end(text string, method func() error) error {
	c := t.conn
	c.userTx = nil

	// Only a context can interrupt the driver for MySQL safely. Its methods just send the text.
	if c.canWatch(t.ctx) && fmt.Sprintf("%T", t.Tx) == "*mysql.mysqlTx" {
		ctx, cancel := wait.Beyond(t.ctx, commitTimeout)
		defer cancel()
		return c.exec(ctx, text)
	}

	stop := c.closeAfter(t.ctx, commitTimeout)
	defer stop()
	return method()
}
