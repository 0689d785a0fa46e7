// Package wait has pauses that end early when a context does, background tasks that their owner
// stops and waits for, and time limits for servers that may have gone silent.
package wait

import (
	"context"
	"time"
)

// For waits for d. It returns false if ctx ended before.
func For(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
