package yekbar

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/mark"
)

// This file decides what an error means for its message: whether it is tried again, when, and
// whether the attempt counts.

// Permanent marks err as permanent: the message is not tried again, but becomes
// a dead letter at once. Permanent(nil) is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err}
}

type permanentError struct{ err error }

func (e *permanentError) Error() string { return e.err.Error() }
func (e *permanentError) Unwrap() error { return e.err }

// IsPermanent reports whether a retry is useless: err is, or wraps, an error
// marked by [Permanent], a *ConflictError or an *IdentityError. An error that
// also wraps a failure of the database is never permanent, even if the handler
// marked it.
func IsPermanent(err error) bool {
	if !CountsAsAttempt(err) || errors.Is(err, ErrTransient) {
		return false
	}
	return errors.As(err, new(*permanentError)) ||
		errors.As(err, new(*ConflictError)) ||
		errors.As(err, new(*IdentityError))
}

// CountsAsAttempt reports whether err is the message's own failure, which
// counts towards the worker's limit of attempts.
//
// These don't count: an outage, a database that would fail every message, an
// unknown COMMIT, another copy in flight, an earlier message of the same
// ordering key, the caller's cancellation, a failure before the handler was
// called, and deadlocks and serialization failures of the handler's transaction.
//
// A timeout of the handler counts. Another transient error that remains after all
// tries of Config.Retry counts too: otherwise a message that always causes it
// would be tried for ever.
func CountsAsAttempt(err error) bool {
	// A handler may get these two from another consumer. Then they don't excuse its own message.
	if mark.IsOwn(err, ErrBehind) || mark.IsOwn(err, errCallerDone) {
		return false
	}

	otherCauses := []error{ErrUnavailable, ErrEnvironment, ErrSchema, ErrCommitUnknown, ErrInFlight, mark.ErrOwnRecord, mark.ErrStarved}
	for _, cause := range otherCauses {
		if errors.Is(err, cause) {
			return false
		}
	}
	return err != nil
}

// errCallerDone marks an attempt that failed because the caller's context
// ended. A context error that the handler caused itself is not marked.
var errCallerDone = errors.New("yekbar: the caller's context ended")

// callerDone marks err with errCallerDone and adds why ctx ended.
func callerDone(ctx context.Context, err error) error {
	return fmt.Errorf("%w: %w: %w", errCallerDone, context.Cause(ctx), err)
}

// RetryAfter marks err with the pause before the next attempt. It works for handlers,
// Config.ID and Config.Entity. RetryAfter(nil, d) is nil.
func RetryAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &retryAfterError{err, d}
}

// asksForRetry reports whether err is marked by RetryAfter, and not as permanent.
func asksForRetry(err error) bool {
	_, marked := RetryPause(err)
	return marked && !IsPermanent(err)
}

// RetryPause returns the pause that RetryAfter marked err with.
func RetryPause(err error) (time.Duration, bool) {
	if r, ok := errors.AsType[*retryAfterError](err); ok {
		return r.after, true
	}
	return 0, false
}

type retryAfterError struct {
	err   error
	after time.Duration
}

func (e *retryAfterError) Error() string { return e.err.Error() }
func (e *retryAfterError) Unwrap() error { return e.err }

// A Backoff limits the number of tries and says how long to wait between them.
type Backoff struct {
	Tries int           // including the first one; 1 means no retry
	Min   time.Duration // pause after the first failure
	Max   time.Duration // longest pause
}

// Pause returns the pause after the given number of failures. It doubles with each
// failure, from Min to Max. A random part of up to a half is then taken off, so
// that clients which failed together don't try again together.
func (b Backoff) Pause(failures int) time.Duration {
	full := b.Min
	for i := 1; i < failures && full < b.Max; i++ {
		full *= 2
	}
	full = min(full, b.Max)
	if full <= 0 {
		return 0
	}

	half := full / 2
	return half + rand.N(half+1)
}
