package worker

import (
	"errors"
	"fmt"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/callerror"
	"github.com/yekbar-go/yekbar/internal/run/mark"
)

func TestBlame(t *testing.T) {
	var (
		fails     = errors.New("no price")
		permanent = yekbar.Permanent(fails)
		lost      = mark.As(mark.ErrConnectionLost, yekbar.ErrUnavailable)
		unclear   = func(r callerror.Retry) error { return &callerror.UnclearError{Err: fails, Retry: r} }

		broken = evidence{releaseBroken: true}
		// The most that can speak against a message.
		damning = evidence{losses: 100, lossesBeside: 99, acquitsRelease: true}

		counted   = ruling{fault: theMessage, counts: true, reason: yekbar.ReasonAttempts, inARow: true}
		uncounted = ruling{fault: theMessage, inARow: true}
		spared    = ruling{fault: theRelease, inARow: true}
	)
	for _, test := range []struct {
		name string
		err  error
		e    evidence
		want ruling
	}{
		{"the handler fails", fails, evidence{}, counted},
		{"it takes too long", yekbar.ErrTimeout, evidence{}, counted},
		{"it loses every deadlock", yekbar.ErrTransient, evidence{}, counted},
		{"it marks a deadlock as permanent", yekbar.Permanent(yekbar.ErrTransient), evidence{}, counted},
		{"it tries to commit", &yekbar.BoundaryError{}, evidence{}, counted},
		{"it fails for every message", fails, broken, spared},

		{"the error is permanent", permanent, evidence{}, ruling{theMessage, true, yekbar.ReasonPermanent, true, true}},
		{"every error is permanent", permanent, broken, spared},
		{"it is permanent again after a success", permanent, evidence{acquitsRelease: true}, ruling{theMessage, true, yekbar.ReasonPermanent, true, false}},
		{"a conflict in a broken release", &yekbar.ConflictError{}, broken, ruling{fault: theMessage, reason: yekbar.ReasonConflict, atOnce: true}},
		{"no ID in a broken release", &yekbar.IdentityError{}, broken, ruling{fault: theMessage, reason: yekbar.ReasonIdentity, atOnce: true}},
		{"every handler leaves its transaction", &yekbar.BoundaryError{Escaped: true}, broken, ruling{theRelease, false, yekbar.ReasonBoundary, true, true}},

		{"the worker stops", fails, evidence{cancelled: true}, ruling{fault: nobody}},
		{"the handler outlasts its lease", fails, evidence{cancelled: true, outlastsLease: true}, ruling{fault: theMessage, counts: true}},

		{"the database is unavailable", yekbar.ErrUnavailable, damning, ruling{fault: anOutage}},
		{"the connection is lost once", lost, evidence{losses: 1}, ruling{fault: nobody}},
		{"again and again, and nothing succeeds", lost, evidence{losses: 100}, uncounted},
		{"again, and once another message succeeded", lost, evidence{losses: 100, lossesBeside: 1}, uncounted},
		{"again and again, while others succeed", lost, evidence{losses: 3, lossesBeside: 2}, counted},
		{"for every message", lost, evidence{losses: 2, releaseBroken: true}, spared},

		{"COMMIT is unknown", errors.Join(lost, yekbar.ErrCommitUnknown), damning, ruling{fault: anOutage}},
		{"the destination is unreachable", errors.Join(lost, &callerror.UnreachableError{Err: permanent}), damning, ruling{fault: anOutage}},
		{"Yekbar's tables are missing", yekbar.ErrSchema, damning, ruling{fault: anOutage}},
		{"the handler's table is missing", yekbar.Permanent(yekbar.ErrEnvironment), damning, ruling{fault: theDatabase}},
		{"a copy is in flight", yekbar.ErrInFlight, damning, ruling{fault: nobody}},
		{"the pool is full", errors.Join(lost, &yekbar.BusyError{}), damning, ruling{fault: nobody}},
		{"a record of ours fails", mark.As(mark.ErrOwnRecord, yekbar.ErrTransient), damning, ruling{fault: nobody}},
		{"a record of ours finds the pool full", mark.As(mark.ErrOwnRecord, &yekbar.BusyError{}), damning, ruling{fault: anOutage}},

		{"an unclear call may be repeated", unclear(callerror.Unlimited), damning, uncounted},
		{"it may be repeated for ever", unclear(callerror.Limited), evidence{}, ruling{theMessage, true, yekbar.ReasonUnknown, false, true}},
		{"every such call fails", unclear(callerror.Limited), broken, spared},
		{"it must not be repeated", unclear(callerror.Never), evidence{}, ruling{theMessage, false, yekbar.ReasonUnknown, true, true}},
		{"not even if every call fails", unclear(callerror.Never), broken, ruling{theRelease, false, yekbar.ReasonUnknown, true, true}},
	} {
		if got := blame(fmt.Errorf("message m-1: %w", test.err), test.e); got != test.want {
			t.Errorf("%s: the ruling is %+v, want %+v", test.name, got, test.want)
		}
	}
}
