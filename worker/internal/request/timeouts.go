// Package request has the time limits of the worker's own requests, and judges their errors.
package request

import (
	"context"
	"time"
)

// Detached returns a context for writes about a message. It doesn't end
// with ctx.
func Detached(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), Timeout)
}

// Timeout limits a write about a message. The end of the handlers'
// grace time doesn't interrupt it.
const Timeout = 15 * time.Second

// AdviceTimeout limits a check that only warns. The broker may not allow it.
const AdviceTimeout = 5 * time.Second
