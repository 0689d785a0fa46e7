package wait

import (
	"context"
	"time"
)

// longestPause is the longest pause of Retry.
const longestPause = 5 * time.Second

type limitKey struct{}

// WithLimit returns a context with which Retry gives up after limit. 0 is no limit.
func WithLimit(ctx context.Context, limit time.Duration) context.Context {
	return context.WithValue(ctx, limitKey{}, limit)
}

// Retry calls try until it returns true. The pause between two calls doubles, up to
// 5 s. Retry returns false if ctx ends, or if a call fails after the limit of WithLimit.
func Retry(ctx context.Context, pause time.Duration, try func() (done bool)) bool {
	limit, _ := ctx.Value(limitKey{}).(time.Duration)
	for start := time.Now(); !try(); pause = min(2*pause, longestPause) {
		if limit > 0 {
			pause = min(pause, limit-time.Since(start))
		}
		if pause <= 0 || !For(ctx, pause) {
			return false
		}
	}
	return true
}
