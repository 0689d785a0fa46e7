package worker

import (
	"errors"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/callerror"
	"github.com/yekbar-go/yekbar/internal/run/mark"
)

// A party is who is at fault for a failed attempt.
type party uint8

const (
	nobody      party = iota // the message is tried again soon
	anOutage                 // the worker keeps all messages, and tries one at a time
	theDatabase              // it doesn't fit the handler; the message waits
	theRelease               // the handler fails for every message; the message waits
	theMessage
)

// evidence has the facts about a failed attempt, beside its error.
type evidence struct {
	cancelled     bool // the worker is stopping, or the lease is lost
	outlastsLease bool // the lease was lost while the broker was available and this message ran alone
	stoodStill    bool // the process stood still during the attempt

	losses       int // attempts of this message that lost their connection, with this one
	lossesBeside int // of those, the ones that followed the success of another message

	acquitsRelease bool // it failed while the consumer had paused itself, and another message has succeeded since
	releaseBroken  bool // Config.FailureLimit messages have failed in a row, with this one

	// These are about an effect, and false while its worker has paused itself.
	repeated  bool // it has failed before
	overtaken bool // see overtaking
}

// A ruling says whose fault a failed attempt is, and what follows for the message.
type ruling struct {
	fault  party
	counts bool   // as a failed attempt
	reason string // for which the message is dead; "": it is not, however often it fails
	atOnce bool   // it is dead now, not after Config.MaxAttempts
	// inARow: this may be the release's fault. It counts towards Config.FailureLimit.
	inARow bool
}

// blame decides whose fault a failed attempt is. Nothing else in the worker does.
func blame(err error, e evidence) ruling {
	is := func(target error) bool { return errors.Is(err, target) }
	lostConnection := losesConnection(err)
	switch {
	case e.cancelled:
		if e.outlastsLease { // otherwise this could go on for ever
			return ruling{fault: theMessage, counts: true}
		}
		return ruling{fault: nobody}
	case errors.As(err, new(*yekbar.BusyError)) && !is(mark.ErrOwnRecord), lostConnection && e.losses < 2:
		return ruling{fault: nobody}
	case unavailable(err) && !lostConnection:
		return ruling{fault: anOutage}
	case is(mark.ErrOwnRecord), is(yekbar.ErrInFlight), is(yekbar.ErrBehind):
		return ruling{fault: nobody}
	case is(callerror.ErrThrottled): // it waits like a failed message, but nothing counts
		return ruling{fault: theMessage}
	case is(yekbar.ErrEnvironment):
		return ruling{fault: theDatabase}
	case errors.As(err, new(*yekbar.ConflictError)):
		return ruling{fault: theMessage, reason: yekbar.ReasonConflict, atOnce: true}
	case errors.As(err, new(*yekbar.IdentityError)):
		return ruling{fault: theMessage, reason: yekbar.ReasonIdentity, atOnce: true}
	}

	r := ruling{fault: theMessage, counts: true, reason: yekbar.ReasonAttempts, inARow: true}
	unclear, boundary := (*callerror.UnclearError)(nil), (*yekbar.BoundaryError)(nil)
	switch {
	case errors.As(err, &boundary) && boundary.Escaped:
		r.counts = false
		r.reason = yekbar.ReasonBoundary
		r.atOnce = true
	case errors.As(err, &unclear) && unclear.Retry == callerror.Never:
		r.counts = false
		r.reason = yekbar.ReasonUnknown
		r.atOnce = true
	case unclear != nil && unclear.Retry == callerror.Limited:
		r.reason = yekbar.ReasonUnknown
	case unclear != nil, lostConnection && e.lossesBeside < 2:
		r.counts = false
		r.reason = ""
	case yekbar.IsPermanent(err):
		r.reason = yekbar.ReasonPermanent
		r.atOnce = true
		r.inARow = !e.acquitsRelease
	}
	switch {
	case r.atOnce:
	case e.stoodStill: // any error may come from a time limit, also from one of the handler's own
		return ruling{fault: nobody}
	case e.overtaken, e.repeated && unclear != nil && unclear.Retry == callerror.Unlimited:
		r.inARow = false // on a quiet day, such repeats are all that a worker sees
	case is(callerror.ErrDenied):
		r.counts = false
		r.reason = ""
	}
	if e.releaseBroken && r.inARow {
		r.fault = theRelease
		// A message that may have taken effect is dead all the same: another try can't
		// make that clear.
		if !r.atOnce || !yekbar.MayRepeat(r.reason) {
			r.counts = false
			r.reason = ""
			r.atOnce = false
		}
	}
	return r
}

// unavailable reports whether the database or the destination of effects is unavailable,
// Yekbar's tables don't fit this release, or COMMIT had no answer.
func unavailable(err error) bool {
	return errors.Is(err, yekbar.ErrUnavailable) || errors.Is(err, yekbar.ErrSchema) || errors.Is(err, yekbar.ErrCommitUnknown)
}

// losesConnection reports whether the connection was lost while the handler ran, and
// nothing names another cause. A handler can do that itself, by misusing its transaction.
func losesConnection(err error) bool {
	for _, other := range []error{yekbar.ErrCommitUnknown, yekbar.ErrSchema, yekbar.ErrEnvironment, yekbar.ErrInFlight} {
		if errors.Is(err, other) {
			return false
		}
	}
	return errors.Is(err, mark.ErrConnectionLost) && !errors.As(err, new(*callerror.UnreachableError)) && !errors.As(err, new(*yekbar.BusyError))
}
