package natsbroker

import (
	"context"
	"time"
)

// closeGrace is how long Close still waits after its context has ended. That is enough to close
// a connection that works.
const closeGrace = time.Second

// closeInTime calls finish, and reports whether it has returned in time. If not, finish goes on in
// the background. Nothing can interrupt it: while the client library connects or writes to a
// silent server, each of its calls waits for a lock.
func closeInTime(ctx context.Context, finish func()) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		finish()
	}()

	select {
	case <-done:
		return true
	case <-ctx.Done():
	}

	select {
	case <-done:
		return true
	case <-time.After(closeGrace):
		return false
	}
}
