package yekbar

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/run/handling"
)

// AttemptOf is for a handler. It returns the number of this attempt of m, from 1, and whether it is
// the last: if the handler now returns an error, m becomes a dead letter. The handler can instead
// record a refusal, add a message to the outbox, and return nil. AttemptOf sends no statement.
//
// The number counts only the failures that count towards worker.Config.MaxAttempts, in all
// processes. So it stays the same through an outage, and begins at 1 again after a replay. While the
// consumer has paused itself, no attempt is the last.
//
// If last is false, a failure is followed by another attempt, unless the error is [Permanent]. If
// last is true, a failure that doesn't count, such as an outage, is still followed by another
// attempt. A message can also become dead without a last attempt, for example if it kills its process.
//
// Only a worker counts attempts. So the result is 0 and false in your own call of [Consumer.Process],
// in a handler of the package httpkey, and in the call of an effect. In a test, choose the result
// with yekbartest.WithAttempt.
func AttemptOf(ctx context.Context, m *Message) (number int, last bool) {
	if chosen, ok := handling.ChosenAttemptOf(ctx); ok {
		return chosen.Number, chosen.Last
	}

	// A BatchHandler has no cause in its context, and a StatementHandler has only that.
	cause, _ := CauseFrom(ctx)
	if _, it := running(ctx, m); it != nil {
		cause = it.cause()
	}

	worker := handling.WatcherOf(ctx, cause.Consumer)
	if worker == nil || cause.MessageID == "" {
		return 0, false
	}
	return worker.TellAttempt(cause.MessageID)
}
