package pgxstore

import (
	"cmp"
	"net"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// If a server's host vanishes, nothing tells its clients. pgx goes on after its caller has given
// up: with a dial for two minutes, with a ping for one, and with closing for 15 s. Meanwhile each
// keeps its place in the pool. This file frees those places sooner.

const (
	// answerTimeout limits a dial and a close, which even a busy server answers at once.
	answerTimeout = 5 * time.Second
	// pingTimeout is longer, because a ping waits in the queue of a pooler.
	pingTimeout = 15 * time.Second
	// connectTimeout includes the login, which takes long if the server must wake up.
	connectTimeout = 30 * time.Second
)

// limitDials is only for a configuration that has pgx's own DialFunc.
func limitDials(c *pgxpool.Config) {
	if c.ConnConfig.ConnectTimeout == 0 {
		c.ConnConfig.DialFunc = (&net.Dialer{Timeout: answerTimeout}).DialContext
	}
}

// limitWaits sets the time limits that the user has left open.
func limitWaits(c *pgxpool.Config) {
	c.ConnConfig.ConnectTimeout = cmp.Or(c.ConnConfig.ConnectTimeout, connectTimeout)
	c.PingTimeout = cmp.Or(c.PingTimeout, pingTimeout)

	// After an interrupted statement, pgx waits until the server closes the connection.
	if c.BeforeClose == nil {
		c.BeforeClose = func(conn *pgx.Conn) {
			if conn.IsClosed() {
				time.AfterFunc(answerTimeout, func() { hangUp(conn) })
			}
		}
	}
}

// dropSilent is called when a wait for a connection has been given up. If the wait was long although
// connections are idle, the pool has spent it on pings without an answer. Each of the other idle
// connections would take as long, so dropSilent closes them all.
func dropSilent(pool *pgxpool.Pool, waitingSince time.Time) {
	if time.Since(waitingSince) >= answerTimeout && pool.Stat().IdleConns() > 0 {
		pool.Reset()
	}
}
