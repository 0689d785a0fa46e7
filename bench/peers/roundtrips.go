package main

import (
	"context"
	"net"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"
)

// countRoundTrips makes dial's connections add their round trips to n.
func countRoundTrips(dial pgconn.DialFunc, n *atomic.Int64) pgconn.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &countedConn{Conn: c, trips: n}, nil
	}
}

// A countedConn counts a round trip for the first write after each answer.
type countedConn struct {
	net.Conn
	trips   *atomic.Int64
	waiting atomic.Bool // nothing was read since the last write
}

func (c *countedConn) Write(b []byte) (int, error) {
	if !c.waiting.Swap(true) {
		c.trips.Add(1)
	}
	return c.Conn.Write(b)
}

func (c *countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.waiting.Store(false)
	}
	return n, err
}
