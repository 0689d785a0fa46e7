package database

import (
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// A migration or an erasure may take any time, so no deadline can tell a slow statement from a
// server that has gone silent. Two other things can:
//
//   - The kernel notices that nobody acknowledges a connection's packets, as after a failover.
//   - If a connection has waited for long, a second connection logs in. A server that is busy or
//     full still answers that. A frozen server doesn't, and neither does a tunnel that leads nowhere.
//
// A pooler such as PgBouncer acknowledges the packets and answers the login itself. So behind a
// pooler, only its own time limits notice a silent server.

// ErrSilent is the error of a connection that was given up, and the cause of [Database.UntilSilent].
var ErrSilent = errors.New("the database has stopped answering")

const (
	// kernelPatience is how long packets may go unacknowledged.
	kernelPatience = 30 * time.Second
	// loginAfter is how long a connection waits before each second login.
	loginAfter = 20 * time.Second
	// loginPatience is how long that login may take, unless the URL allows more.
	loginPatience = 15 * time.Second
)

// keepAlive adds up to kernelPatience.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 4}

// UntilSilent returns a context that ends when a connection is given up. A command then needn't
// wait in vain for each of its further statements. Call it at most once, before a pool is used.
func (d *Database) UntilSilent(ctx context.Context) context.Context {
	ctx, d.onSilence = context.WithCancelCause(ctx)
	return ctx
}

// dialWithin returns a dialFunc whose connections fail if the server goes silent.
func (d *Database) dialWithin(limit time.Duration) dialFunc {
	dialer := net.Dialer{Timeout: limit, KeepAliveConfig: keepAlive}

	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		limitUnacknowledged(conn.(socket))

		return &watchedConn{
			socket:        conn.(socket),
			serverAnswers: func() bool { return d.answersLogin(conn.RemoteAddr(), max(limit, loginPatience)) },
			onSilence:     d.onSilence,
		}, nil
	}
}

// answersLogin reports whether the server at this address accepts or refuses a login in time. It
// sends no statement, because a pooler might have no session left for that.
func (d *Database) answersLogin(server net.Addr, patience time.Duration) bool {
	connector, err := d.through(func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, server.Network(), server.String())
	})
	if err != nil {
		return true // that says nothing against the server
	}

	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for {
		conn, err := connector.Connect(ctx)
		if err == nil {
			_ = conn.Close() // it has done nothing
		}
		timedOut := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
		if !timedOut {
			return true
		}

		// The URL may have a shorter limit for each login.
		if !wait.For(ctx, time.Second) {
			return false
		}
	}
}

// A socket is a connection of a net.Dialer. The driver for MySQL tests it through syscall.Conn.
type socket interface {
	net.Conn
	syscall.Conn
}

// A watchedConn closes itself if it waits for a server that has gone silent.
type watchedConn struct {
	socket
	serverAnswers func() bool
	onSilence     context.CancelCauseFunc // may be nil
	givenUp       atomic.Bool
}

func (c *watchedConn) Read(p []byte) (int, error)  { return c.watch("read", c.socket.Read, p) }
func (c *watchedConn) Write(p []byte) (int, error) { return c.watch("write", c.socket.Write, p) }

func (c *watchedConn) watch(name string, transfer func([]byte) (int, error), p []byte) (int, error) {
	waiting, stopWaiting := context.WithCancel(context.Background())
	timer := time.AfterFunc(loginAfter, func() { c.closeIfSilent(waiting) })
	n, err := transfer(p)
	stopWaiting()
	waitedLong := !timer.Stop()

	// If the kernel has given up an idle connection, the pool just opens another.
	kernelGaveUp := waitedLong && (errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, syscall.EHOSTUNREACH))
	isSilent := kernelGaveUp || c.givenUp.Load()
	if err == nil || !isSilent {
		return n, err
	}

	if c.onSilence != nil {
		c.onSilence(ErrSilent)
	}
	return n, &net.OpError{Op: name, Addr: c.RemoteAddr(), Err: ErrSilent}
}

// closeIfSilent asks for the server again and again, until the wait ends.
func (c *watchedConn) closeIfSilent(waiting context.Context) {
	for c.serverAnswers() {
		if !wait.For(waiting, loginAfter) {
			return
		}
	}

	if waiting.Err() == nil {
		c.givenUp.Store(true)
		_ = c.Close() // the waiting call reports the error
	}
}
