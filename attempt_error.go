package yekbar

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/mark"
)

// explainEnd returns the error of an attempt. If the attempt ended because a
// context did, it says which one: the caller's (errCallerDone), the handler's
// (ErrTimeout), or that of a database which did not answer (ErrUnavailable).
func (a *attempt) explainEnd(ctx context.Context, err error) error {
	ofOne, busy := (*BatchError)(nil), (*BusyError)(nil)
	switch {
	case errors.Is(err, ErrCommitUnknown), errors.Is(err, ErrBoundary):
		return err
	case ctx.Err() != nil:
		return callerDone(ctx, err)
	case a.fresh != nil && errors.As(err, &busy):
		busy.Handler = true // also if the handler called another Consumer, whose attempt waited
		return err
	case errors.As(err, &ofOne) && errors.Is(ofOne.Err, ErrTimeout):
		return ofOne
	case !a.timer.expired():
		return a.markOrigin(err)
	case a.timer.txCtx == nil && errors.Is(err, ErrUnavailable):
		return err // the attempt never had a connection
	case a.timer.txCtx == nil && a.timer.connected.Load(): // it came just as the wait ended
		return fmt.Errorf("%w: there was no connection within %v: %v", ErrUnavailable, a.timer.waitLimit, err) //nolint:errorlint // a *BatchError in err would blame a message
	case !a.started:
		return fmt.Errorf("%w: it did not answer the claim within %v: %w", ErrUnavailable, a.limit(), err)
	case ofOne != nil:
		return &BatchError{Index: ofOne.Index, Err: timeoutError(a.limit(), ofOne.Err)}
	}
	return timeoutError(a.limit(), err)
}

// markOrigin says whether the handler can have caused the store's error.
func (a *attempt) markOrigin(err error) error {
	switch {
	case a.started && a.timer.connected.Load() && errors.Is(err, ErrUnavailable):
		return mark.As(mark.ErrConnectionLost, err)
	case a.started || !CountsAsAttempt(err) || errors.Is(err, ErrNotHeld):
		return err
	case errors.Is(err, ErrTransient):
		return mark.As(mark.ErrOwnRecord, err)
	}
	return fmt.Errorf("%w: it failed before the handler was called: %w", ErrEnvironment, err)
}

// timeoutError reports a handler that took longer than limit. It keeps only the
// text of err: a driver often calls a statement that was interrupted a lost
// connection, which must not pass for an outage.
func timeoutError(limit time.Duration, err error) error {
	return fmt.Errorf("%w (%v): %v", ErrTimeout, limit, err) //nolint:errorlint // see above
}

// blame says which item of a batch err is about. For a single item it returns err.
func (a *attempt) blame(index int, err error) error {
	if err == nil || len(a.items) == 1 {
		return err
	}
	return &BatchError{Index: index, Err: err}
}
