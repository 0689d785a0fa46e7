package blame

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

		broken = Evidence{ReleaseBroken: true}
		// The most that can speak against a message.
		damning = Evidence{LostConnections: 100, LostAfterSuccess: 99, AcquitsRelease: true}

		counted   = Ruling{Fault: Message, Counts: true, Reason: yekbar.ReasonAttempts, CountsTowardsPause: true}
		uncounted = Ruling{Fault: Message, CountsTowardsPause: true}
		spared    = Ruling{Fault: BrokenRelease, CountsTowardsPause: true}
	)
	for _, test := range []struct {
		name string
		err  error
		e    Evidence
		want Ruling
	}{
		{"the handler fails", fails, Evidence{}, counted},
		{"it takes too long", yekbar.ErrTimeout, Evidence{}, counted},
		{"it always loses its rows to others", mark.As(mark.ErrStarved, yekbar.ErrTransient), damning, Ruling{Fault: Message}},
		{"it always meets a lock timeout", yekbar.ErrTransient, Evidence{}, counted},
		{"it marks a lock timeout as permanent", yekbar.Permanent(yekbar.ErrTransient), Evidence{}, counted},
		{"it tries to commit", &yekbar.BoundaryError{}, Evidence{}, counted},
		{"it fails for every message", fails, broken, spared},

		{"the error is permanent", permanent, Evidence{}, Ruling{Message, true, yekbar.ReasonPermanent, true, true}},
		{"every error is permanent", permanent, broken, spared},
		{"it is permanent again after a success", permanent, Evidence{AcquitsRelease: true}, Ruling{Message, true, yekbar.ReasonPermanent, true, false}},
		{"a conflict in a broken release", &yekbar.ConflictError{}, broken, Ruling{Fault: Message, Reason: yekbar.ReasonConflict, AtOnce: true}},
		{"no ID in a broken release", &yekbar.IdentityError{}, broken, Ruling{Fault: Message, Reason: yekbar.ReasonIdentity, AtOnce: true}},
		{"every handler leaves its transaction", &yekbar.BoundaryError{Escaped: true}, broken, Ruling{BrokenRelease, false, yekbar.ReasonBoundary, true, true}},

		{"the worker stops", fails, Evidence{Cancelled: true}, Ruling{Fault: Nobody}},
		{"the handler outlasts its lease", fails, Evidence{Cancelled: true, OutlastsLease: true}, Ruling{Fault: Message, Counts: true}},

		{"the database is unavailable", yekbar.ErrUnavailable, damning, Ruling{Fault: Outage}},
		{"the connection is lost once", lost, Evidence{LostConnections: 1}, Ruling{Fault: Nobody}},
		{"again and again, and nothing succeeds", lost, Evidence{LostConnections: 100}, uncounted},
		{"again, and once another message succeeded", lost, Evidence{LostConnections: 100, LostAfterSuccess: 1}, uncounted},
		{"again and again, while others succeed", lost, Evidence{LostConnections: 3, LostAfterSuccess: 2}, counted},
		{"for every message", lost, Evidence{LostConnections: 2, ReleaseBroken: true}, spared},

		{"COMMIT is unknown", errors.Join(lost, yekbar.ErrCommitUnknown), damning, Ruling{Fault: Outage}},
		{"the destination is unreachable", errors.Join(lost, &callerror.UnreachableError{Err: permanent}), damning, Ruling{Fault: Outage}},
		{"Yekbar's tables are missing", yekbar.ErrSchema, damning, Ruling{Fault: Outage}},
		{"the handler's table is missing", yekbar.Permanent(yekbar.ErrEnvironment), damning, Ruling{Fault: UnfitDatabase}},
		{"a copy is in flight", yekbar.ErrInFlight, damning, Ruling{Fault: Nobody}},
		{"the pool is full", errors.Join(lost, &yekbar.BusyError{}), damning, Ruling{Fault: Nobody}},
		{"the outbox waits for its relay", errors.Join(lost, mark.ErrOutboxBarred), damning, Ruling{Fault: Nobody}},
		{"a record of ours fails", mark.As(mark.ErrOwnRecord, yekbar.ErrTransient), damning, Ruling{Fault: Nobody}},
		{"a record of ours finds the pool full", mark.As(mark.ErrOwnRecord, &yekbar.BusyError{}), damning, Ruling{Fault: Outage}},

		{"an unclear call may be repeated", unclear(callerror.UntilEffectStops), damning, uncounted},
		{"it may be repeated for ever", unclear(callerror.UntilMaxAttempts), Evidence{}, Ruling{Message, true, yekbar.ReasonUnknown, false, true}},
		{"every such call fails", unclear(callerror.UntilMaxAttempts), broken, spared},
		{"it must not be repeated", unclear(callerror.Never), Evidence{}, Ruling{Message, false, yekbar.ReasonUnknown, true, true}},
		{"a restore has made it unclear", mark.As(callerror.ErrRestored, unclear(callerror.Never)), broken, Ruling{Message, false, yekbar.ReasonUnknown, true, false}},
		{"not even if every call fails", unclear(callerror.Never), broken, Ruling{BrokenRelease, false, yekbar.ReasonUnknown, true, true}},
	} {
		if got := Judge(fmt.Errorf("message m-1: %w", test.err), test.e); got != test.want {
			t.Errorf("%s: the ruling is %+v, want %+v", test.name, got, test.want)
		}
	}
}
