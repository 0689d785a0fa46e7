package yekbartest

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/run/handling"
)

// WithAttempt returns a context in which [yekbar.AttemptOf] returns number and last, for every
// message. Pass it to Consumer.Process, or to the handler itself, to test what the handler does in
// its last attempt.
func WithAttempt(ctx context.Context, number int, last bool) context.Context {
	return handling.WithChosenAttempt(ctx, handling.ChosenAttempt{Number: number, Last: last})
}
