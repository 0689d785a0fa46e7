//go:build linux

package main

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
)

// A plainClient uses a library without Yekbar, with the shop's URL and the library's default timers.
type plainClient struct {
	library string
	open    func(*lab) plainCall
}

type plainCall func(context.Context) error

var (
	plainPgx  = plainClient{"pgx", openPlainPgx}
	plainNATS = plainClient{"nats.go", openPlainNATS}
	plainHTTP = plainClient{"net/http", openPlainHTTP}
)

const (
	plainTimeout = 5 * time.Second   // of one call
	plainLimit   = 120 * time.Second // how long the lab waits for a plain client to recover
)

// openPlainPgx leaves its pool to the end of the island, because Close waits for silent connections.
func openPlainPgx(l *lab) plainCall {
	pool, err := pgxpool.New(l.t.Context(), fmt.Sprint(l.shop.Database, "&pool_max_conns=", l.shop.Pool))
	check(l.t, err)
	return pool.Ping
}

func openPlainNATS(l *lab) plainCall {
	url := l.shop.Broker
	if l.cluster {
		url = l.clusterURL() // by now it begins with the victim
	}
	conn, err := nats.Connect(url, nats.DontRandomize(), nats.MaxReconnects(-1))
	check(l.t, err)
	l.t.Cleanup(conn.Close)
	return conn.FlushWithContext
}

func openPlainHTTP(l *lab) plainCall {
	own := &http.Client{Transport: http.DefaultTransport.(*http.Transport).Clone()}
	return func(ctx context.Context) error {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, l.shop.Provider, nil)
		if err != nil {
			return err
		}
		response, err := own.Do(r)
		if err != nil {
			return err
		}
		return response.Body.Close()
	}
}

// A control is a plain client that begins a call at each tick. It is safe for concurrent use.
type control struct {
	library string

	mu        sync.Mutex
	successes []success // in the order of their ends
}

type success struct{ began, ended time.Time }

// startControl returns after the first success.
func (l *lab) startControl(plain plainClient) *control {
	c := &control{library: plain.library}
	call := plain.open(l)
	l.everyTick(func(ctx context.Context) {
		l.background.Go(func() { c.try(ctx, call) })
	})

	began := time.Now()
	l.until("plain "+c.library+" works", func() bool {
		_, works := c.recovery(began)
		return works
	})
	return c
}

func (c *control) try(ctx context.Context, call plainCall) {
	ctx, cancel := context.WithTimeout(ctx, plainTimeout)
	defer cancel()
	began := time.Now()
	if call(ctx) != nil {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.successes = append(c.successes, success{began, time.Now()})
}

// recovery returns the time from a moment to the first success of a later call.
func (c *control) recovery(from time.Time) (took time.Duration, recovered bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.successes {
		if s.began.After(from) {
			return s.ended.Sub(from), true
		}
	}
	return 0, false
}

// awaitControl returns the control's entry for the table.
func (l *lab) awaitControl(c *control, from time.Time) string {
	var took time.Duration
	recovered := l.within(plainLimit-time.Since(from), func() (done bool) {
		took, done = c.recovery(from)
		return done
	})
	if !recovered || took > plainLimit {
		return fmt.Sprintf("%s over %.0f", c.library, plainLimit.Seconds())
	}
	return fmt.Sprintf("%s %.0f", c.library, took.Seconds())
}
