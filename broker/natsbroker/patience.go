package natsbroker

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"
)

// longestPatience limits the wait behind other traffic. The client library needs a deadline, and
// would otherwise set one of 5 s.
const longestPatience = time.Hour

// withPatience is context.WithTimeout for an answer of the server. The time is extended for as long
// as the question or its answer may wait behind other messages, and bytes move.
func withPatience(parent context.Context, nc *nats.Conn, timeout time.Duration) (context.Context, context.CancelFunc) {
	inner, end := context.WithCancelCause(parent)
	timer := time.AfterFunc(timeout, func() {
		awaitTraffic(inner, nc, timeout)
		end(context.DeadlineExceeded)
	})

	cancel := func() {
		timer.Stop()
		end(nil)
	}
	return &patientContext{Context: parent, inner: inner, deadline: time.Now().Add(longestPatience)}, cancel
}

// A patientContext ends with inner. Its error is context.DeadlineExceeded if the time is over.
type patientContext struct {
	context.Context
	inner    context.Context
	deadline time.Time
}

func (c *patientContext) Done() <-chan struct{} { return c.inner.Done() }

func (c *patientContext) Deadline() (time.Time, bool) {
	if deadline, ok := c.Context.Deadline(); ok {
		return deadline, true
	}
	return c.deadline, true
}

func (c *patientContext) Err() error {
	err := c.inner.Err()
	if err != nil && context.Cause(c.inner) == context.DeadlineExceeded { //nolint:errorlint // withPatience sets this very value
		return context.DeadlineExceeded
	}
	return err
}

// awaitTraffic returns when everything that was on its way has arrived, in both directions, and the
// server has had time to answer it. A ping shows that, because it waits in the same queues. On a
// fast link that takes one round trip. awaitTraffic gives up if no bytes move for timeout.
func awaitTraffic(ctx context.Context, nc *nats.Conn, timeout time.Duration) {
	l := linkOf(nc)
	if !l.movedWithin(timeout) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, longestPatience)
	defer cancel()

	// The ping can't be interrupted while the library writes. It ends with the socket at the latest.
	began := time.Now()
	answered := make(chan error, 1)
	go func() { answered <- nc.FlushWithContext(ctx) }()

	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for l.movedWithin(timeout) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		case err := <-answered:
			if err == nil {
				pause(ctx, min(time.Since(began), timeout))
			}
			return
		}
	}
}

// pause waits for d, and reports whether ctx has lasted that long.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
