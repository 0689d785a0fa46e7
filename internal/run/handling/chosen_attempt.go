package handling

import "context"

// A ChosenAttempt is the result of yekbar.AttemptOf that a user's test has chosen.
type ChosenAttempt struct {
	Number int
	Last   bool
}

type chosenAttemptKey struct{}

// WithChosenAttempt returns a context in which yekbar.AttemptOf asks no worker, and returns a.
func WithChosenAttempt(ctx context.Context, a ChosenAttempt) context.Context {
	return context.WithValue(ctx, chosenAttemptKey{}, a)
}

// ChosenAttemptOf returns the attempt that [WithChosenAttempt] has put into ctx.
func ChosenAttemptOf(ctx context.Context) (a ChosenAttempt, ok bool) {
	a, ok = ctx.Value(chosenAttemptKey{}).(ChosenAttempt)
	return a, ok
}
