package pgxstore

import (
	"context"
	"sync/atomic"
	"time"
)

// sharedCheckWait is how long a caller waits for another one's check, whose connection may be dead.
const sharedCheckWait = 2 * time.Second

// A sharedCheck lets the workers of a process look for a pooler once. They then go on at the
// same moment, so that they also share the check of the tables.
type sharedCheck struct{ running atomic.Pointer[checkRun] }

type checkRun struct {
	done   chan struct{}
	passed bool // set before done is closed
}

// do calls check, unless a call that is running already passes.
func (c *sharedCheck) do(ctx context.Context, check func(context.Context) error) error {
	own := &checkRun{done: make(chan struct{})}
	if c.running.CompareAndSwap(nil, own) {
		defer close(own.done)
		defer c.running.Store(nil)
	} else if other := c.running.Load(); other != nil && other.passes(ctx) {
		return nil
	}

	err := check(ctx)
	own.passed = err == nil
	return err
}

func (r *checkRun) passes(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, sharedCheckWait)
	defer cancel()

	select {
	case <-r.done:
		return r.passed
	case <-ctx.Done():
		return false
	}
}
