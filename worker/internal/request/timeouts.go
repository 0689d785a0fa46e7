// Package request has the rules for the worker's own requests to the database and the broker, such
// as recording a failure or asking whether the consumer is paused. It says how long such a request
// may take, and whether its error is an answer or only a reason to ask again.
//
// The errors of handlers follow other rules, which package blame has.
package request

import (
	"context"
	"errors"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

const (
	// Timeout limits a request of the worker, such as a write about a message.
	Timeout = 15 * time.Second
	// AdviceTimeout limits a check that only warns. The broker may not allow such a check.
	AdviceTimeout = 5 * time.Second
)

// ErrShutdown is the cause with which a stopping worker ends a context when its time is over.
var ErrShutdown = errors.New("yekbar/worker: shutting down")

// afterShutdown is how long a write may go on after [ErrShutdown].
const afterShutdown = 3 * time.Second

// Detached returns a context for a write about a message. It ends after [Timeout], but not with ctx.
// So a lost lease doesn't interrupt the write. The end of a grace time leaves it a few seconds.
func Detached(ctx context.Context) (context.Context, context.CancelFunc) {
	detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), Timeout)
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), ErrShutdown) {
			wait.For(detached, afterShutdown)
			cancel()
		}
	})

	return detached, func() {
		stop()
		cancel()
	}
}
