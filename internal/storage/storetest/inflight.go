package storetest

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A running is an Attempt in a goroutine of its own.
type running struct {
	ended   chan struct{} // closed when claimed and err are set
	claimed []yekbar.Claimed
	err     error
}

// fresh reports whether the message was applied. Call it after an Attempt with
// one claim that returned no error.
func (r *running) fresh() bool { return r.claimed[0].Fresh }

// answer describes what the Attempt returned.
func (r *running) answer() string { return answer(r.claimed, r.err) }

// start runs try in a goroutine. If it still runs 10 s after the check, the
// check fails.
func (e *env[Tx]) start(try func() ([]yekbar.Claimed, error)) *running {
	r := &running{ended: make(chan struct{})}
	go func() {
		defer close(r.ended)
		r.claimed, r.err = try()
	}()
	e.Cleanup(func() {
		select {
		case <-r.ended:
		case <-time.After(10 * time.Second):
			e.Error("an Attempt still runs 10 s after its context ended: the store ignores the context")
		}
	})
	return r
}

// await waits until r has ended. If that takes too long, it ends the check.
func (e *env[Tx]) await(r *running, what string) {
	e.Helper()
	select {
	case <-r.ended:
	case <-e.ctx.Done():
		e.Fatalf("%s did not return within the check's %v", what, patience)
	}
}

// blocked waits until each of rs waits for a lock or has ended. Without
// Instance.Blocked it returns at once.
func (e *env[Tx]) blocked(rs ...*running) {
	e.Helper()
	if e.Blocked == nil || e.hasOneWriter {
		return
	}
	ctx, cancel := context.WithCancel(e.ctx)
	defer cancel()
	seen := make(chan error, 1)
	go func() { seen <- e.Blocked(ctx, len(rs)) }()
	for i := 0; i < len(rs); i++ {
		select {
		case err := <-seen:
			if err != nil {
				e.Fatalf("Instance.Blocked(%d) returned error %v", len(rs), err)
			}
			return
		case <-rs[i].ended: // the check looks at its answer later
		}
	}
	cancel()
	<-seen //nolint:errcheck // all have ended, so Blocked was told to give up
}

// An inFlight is an Attempt whose claim is written and whose handler waits. The
// handler returns what the check sends on release.
type inFlight struct {
	*running
	release chan error
}

// startInFlight starts an Attempt whose handler adds 1 to a counter and then
// waits. It returns when the handler waits.
func (e *env[Tx]) startInFlight(id, key string) *inFlight {
	e.Helper()
	return e.startClaimInFlight(claim(id), key)
}

// startClaimInFlight is startInFlight for a claim with other settings.
func (e *env[Tx]) startClaimInFlight(c yekbar.Claim, key string) *inFlight {
	e.Helper()
	a := &inFlight{release: make(chan error, 1)}
	entered := make(chan struct{})
	ctx, cancel := context.WithCancel(e.ctx)
	a.running = e.start(func() ([]yekbar.Claimed, error) {
		return e.Store.Attempt(e.ctx, []yekbar.Claim{c}, func(handlerCtx context.Context, tx Tx, _ []int) error {
			if err := e.Add(handlerCtx, tx, key, 1); err != nil {
				return err
			}
			close(entered)
			select {
			case err := <-a.release:
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})
	e.Cleanup(cancel) // runs before the cleanup of start, which waits for the Attempt
	select {
	case <-entered:
	case <-a.ended:
		e.Fatalf("Attempt for the new message %q returned before its handler ended: %s", c.MessageID, a.answer())
	case <-e.ctx.Done():
		e.Fatalf("Attempt for the new message %q did not call the handler within the check's %v", c.MessageID, patience)
	}
	return a
}
