package adapter

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	// writeChunk is how many bytes one system call writes at most, so that the count of written bytes
	// follows a large write.
	writeChunk = 256 << 10

	// windowStep is how many bytes a slow reader may take from its kernel before that asks for more.
	windowStep = 256 << 10
)

// A Conn is a connection on which bytes that move are a sign of life. Client libraries set one
// deadline for a whole request or answer, which a large message on a slow link never meets. On a
// Conn, a deadline that was 5 s away ends a read or write only after 5 s without a sign of life.
//
// Put it below TLS, which can't go on after a write has timed out.
type Conn struct {
	net.Conn

	mu        sync.Mutex
	reading   patience
	writing   patience
	readAt    time.Time // when bytes last arrived
	requestAt time.Time // the first write after that
	request   int       // bytes that were written since requestAt
	written   int64     // in all
	delivered int64     // how many of them the other side had taken at the last look
	movedAt   time.Time // when a look last found another number
	hungUp    bool
}

// A patience is a deadline that moves with each sign of life.
type patience struct {
	span     time.Duration // not above 0: the deadline is missing or over, and doesn't move
	deadline time.Time
}

// NewConn wraps a network connection.
func NewConn(c net.Conn) *Conn { return &Conn{Conn: c} }

// StartTLS puts TLS on top of the connection, which goes to the address HOST:PORT. config may be nil.
// If the handshake fails, the connection is closed.
func (c *Conn) StartTLS(ctx context.Context, config *tls.Config, address string) (net.Conn, error) {
	config = cmp.Or(config, new(tls.Config)).Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address)
	}

	encrypted := tls.Client(c, config)
	if err := encrypted.HandshakeContext(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return encrypted, nil
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)

		c.mu.Lock()
		if n > 0 {
			c.readAt = time.Now()
		}
		again := n == 0 && c.goesOnAfter(err, &c.reading, c.Conn.SetReadDeadline)
		c.mu.Unlock()

		if !again {
			return n, err
		}
	}
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (total int, err error) {
	c.mu.Lock()
	if !c.readAt.Before(c.requestAt) {
		c.requestAt = time.Now()
		c.request = 0
	}
	c.request += len(p)
	c.mu.Unlock()

	for total < len(p) {
		n, err := c.Conn.Write(p[total:min(total+writeChunk, len(p))])
		total += n

		c.mu.Lock()
		c.written += int64(n)
		goesOn := err == nil || c.goesOnAfter(err, &c.writing, c.Conn.SetWriteDeadline)
		c.mu.Unlock()

		if !goesOn {
			return total, err
		}
	}
	return total, nil
}

// goesOnAfter reports whether a read or write must be repeated after this result, and then moves its
// deadline. c.mu is held.
func (c *Conn) goesOnAfter(err error, p *patience, setDeadline func(time.Time) error) bool {
	if err == nil {
		return false
	}
	c.hungUp = c.hungUp || IsHangUp(err)

	// A connection that times out before its deadline has failed for good, as TLS does.
	now := time.Now()
	if !errors.Is(err, os.ErrDeadlineExceeded) || p.span <= 0 || now.Before(p.deadline) {
		return false
	}

	// A server that has stopped reading may still send heartbeats. They don't help a write.
	aliveAt := c.lastSent(c.request, now)
	if p == &c.reading {
		aliveAt = later(aliveAt, c.readAt)
	}

	deadline := aliveAt.Add(p.span)
	if !deadline.After(now) {
		return false
	}
	p.deadline = deadline
	return setDeadline(deadline) == nil
}

// LastSent returns the last time at which a large request was on its way, or may have been.
// unanswered is how many of the written bytes the server has not answered yet. For a small request
// it returns the zero time. It is for clients that notice silence by pings, and set no deadlines.
func (c *Conn) LastSent(unanswered int) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastSent(unanswered, time.Now())
}

// lastSent is LastSent for a caller that holds c.mu.
func (c *Conn) lastSent(unanswered int, now time.Time) time.Time {
	queued := queuedBytes(c.Conn)
	unanswered = max(unanswered, queued)
	if unanswered <= smallTransfer {
		return time.Time{}
	}

	// As long as the kernel has bytes to send, it shows whether they move. After that, only the
	// request's size says when they have arrived.
	until := c.requestAt.Add(TransferTime(unanswered))
	if queued > 0 {
		if delivered := c.written - int64(queued); delivered != c.delivered {
			c.delivered = delivered
			c.movedAt = now
		}
		until = c.movedAt.Add(TransferTime(min(unanswered, windowStep)))
	}

	if until.After(now) {
		return now
	}
	return later(until, c.movedAt)
}

// HungUp reports whether the other side has ended the connection.
func (c *Conn) HungUp() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hungUp
}

// SyscallConn implements syscall.Conn. A pool may use it to test an idle connection.
func (c *Conn) SyscallConn() (syscall.RawConn, error) {
	if socket, ok := c.Conn.(syscall.Conn); ok {
		return socket.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reading = patience{span: time.Until(t), deadline: t}
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing = patience{span: time.Until(t), deadline: t}
	return c.Conn.SetWriteDeadline(t)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
