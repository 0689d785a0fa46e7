// Package request has the rules for the worker's own requests to the database and the broker, such
// as recording a failure or asking whether the consumer is paused. It says how long such a request
// may take, and whether its error is an answer or only a reason to ask again.
//
// The errors of handlers follow other rules, which package blame has.
package request

import (
	"context"
	"time"
)

const (
	// Timeout limits a request of the worker, such as a write about a message.
	Timeout = 15 * time.Second
	// AdviceTimeout limits a check that only warns. The broker may not allow such a check.
	AdviceTimeout = 5 * time.Second
)

// Detached returns a context for a write about a message. It ends after [Timeout], but not with ctx.
// So the end of the handlers' grace time doesn't interrupt the write.
func Detached(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), Timeout)
}
