package yekbar

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/run/stack"
)

// This file finds out whose fault a failed attempt is. Only a message's own failure may count
// towards its limit of attempts; see CountsAsAttempt.

// explainEnd returns the error of an attempt for which the store has returned err. If the attempt
// ended because a context did, the error says why: the caller gave up (errCallerDone), the handler
// was too slow (ErrTimeout), or the database did not answer (ErrUnavailable).
func (a *attempt) explainEnd(ctx context.Context, err error) error {
	var (
		batchErr *BatchError
		busy     *BusyError
	)
	switch {
	case errors.Is(err, ErrCommitUnknown), errors.Is(err, ErrBoundary):
		// Something may be stored, and no timeout may hide that.
		return err

	case ctx.Err() != nil:
		return callerDone(ctx, err)

	case a.fresh != nil && errors.As(err, &busy):
		// The attempt had its connection, so the handler has waited for a second connection. That
		// is also true if the handler called another Consumer, whose attempt waited.
		busy.Handler = true
		return err

	case errors.As(err, &batchErr) && errors.Is(batchErr.Err, ErrTimeout):
		return batchErr

	case a.timer.expired():
		return a.explainExpiry(err)
	}
	return a.markOrigin(err)
}

// explainExpiry returns the error of an attempt that has run out of time.
func (a *attempt) explainExpiry(err error) error {
	var batchErr *BatchError
	neverBegan := a.timer.txCtx == nil
	switch {
	case neverBegan && errors.Is(err, ErrUnavailable):
		// The attempt never had a connection, and the store has said so.
		return err

	case neverBegan && a.timer.connected.Load():
		// The connection came just as the wait for it ended.
		return fmt.Errorf("%w: there was no connection within %v: %v", ErrUnavailable, a.timer.waitLimit, err) //nolint:errorlint // a *BatchError in err would blame a message

	case !a.started:
		return fmt.Errorf("%w: it did not answer the claim within %v: %w", ErrUnavailable, a.timer.claimLimit(), err)

	case errors.As(err, &batchErr):
		return &BatchError{Index: batchErr.Index, Err: timeoutError(a.limit(), batchErr.Err)}
	}
	return timeoutError(a.limit(), err)
}

// markOrigin adds to the store's error whether the handler can have caused it.
func (a *attempt) markOrigin(err error) error {
	if a.started {
		if a.timer.connected.Load() && errors.Is(err, ErrUnavailable) {
			return mark.As(mark.ErrConnectionLost, err)
		}
		return err
	}

	// No handler has run, so the failure must not count against the message.
	switch {
	case !CountsAsAttempt(err), errors.Is(err, ErrNotHeld):
		return err
	case errors.Is(err, ErrTransient):
		return mark.As(mark.ErrOwnRecord, err)
	}
	return fmt.Errorf("%w: it failed before the handler was called: %w", ErrEnvironment, err)
}

// timeoutError reports a handler that took longer than limit. It keeps only the text of err. A
// driver often reports an interrupted statement as a lost connection, and a slow handler must not
// pass for an outage.
func timeoutError(limit time.Duration, err error) error {
	timeout := fmt.Errorf("%w (%v): %v", ErrTimeout, limit, err) //nolint:errorlint // see above

	// The place at which the handler was late, or has then panicked, stays known.
	place := stack.PlaceOf(err)
	if panicked, ok := errors.AsType[*PanicError](err); ok {
		place = stack.Parse(panicked.Stack).PanicPlace()
	}
	return stack.WithPlace(timeout, place)
}

// blame says which item of a batch err is about. For a single item it returns err.
func (a *attempt) blame(index int, err error) error {
	if err == nil || len(a.items) == 1 {
		return err
	}
	return &BatchError{Index: index, Err: err}
}
