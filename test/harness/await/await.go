// Package await waits for a state of a real server or process that sends no event.
// Tests of logic use testing/synctest instead.
package await

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// The pauses grow, so that a brief state is seen, and a long wait costs the server little.
const (
	firstPause   = 5 * time.Millisecond
	longestPause = 20 * time.Millisecond
)

// Poll calls try until it returns nil. If that takes longer than limit, or ctx ends, it
// returns the last error. It may be called in any goroutine.
func Poll(ctx context.Context, limit time.Duration, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var last error
	for pause := firstPause; ; pause = min(pause+time.Millisecond, longestPause) {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // a try that the limit has cut off tells less
			last = err
		}
		if !wait.For(ctx, pause) {
			return fmt.Errorf("still failing after %v (%w): %w", limit, context.Cause(ctx), last)
		}
	}
}

// Success waits until check returns nil. After two minutes it ends the test with the last error.
func Success(t testing.TB, check func() error) {
	t.Helper()
	if err := Poll(t.Context(), 2*time.Minute, func(context.Context) error { return check() }); err != nil {
		t.Fatal(err)
	}
}

// True waits until done returns true. After limit it ends the test, and names the state.
func True(t testing.TB, limit time.Duration, state string, done func() bool) {
	t.Helper()
	if !Within(limit, done) {
		t.Fatalf("after %v, the test still waits for this: %s", limit, state)
	}
}

// Within reports whether done has returned true within limit. It may be called in any goroutine.
func Within(limit time.Duration, done func() bool) bool {
	return Poll(context.Background(), limit, func(context.Context) error {
		if !done() {
			return errNotYet
		}
		return nil
	}) == nil
}

var errNotYet = errors.New("not yet")
