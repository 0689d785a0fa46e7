// Package trips counts the round trips to a database, so that tests can limit those
// of a message.
package trips

import (
	"net"
	"sync"
	"sync/atomic"
)

// A Counter counts the round trips of all its connections. A round trip begins with
// the first write after a read.
type Counter struct{ n atomic.Int64 }

// Count returns the number of round trips so far.
func (c *Counter) Count() int64 { return c.n.Load() }

// Conn returns a connection whose round trips are counted.
func (c *Counter) Conn(in net.Conn) net.Conn { return &conn{Conn: in, counter: c} }

type conn struct {
	net.Conn
	counter *Counter
	mu      sync.Mutex
	waiting bool // for an answer, since the last write
}

func (c *conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	if !c.waiting {
		c.counter.n.Add(1)
	}
	c.waiting = true
	c.mu.Unlock()
	return c.Conn.Write(b)
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.mu.Lock()
		c.waiting = false
		c.mu.Unlock()
	}
	return n, err
}
