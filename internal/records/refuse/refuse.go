// Package refuse has the rules for refusing a replay or a restore, without I/O. The stores ask it
// while they hold their locks, and commands ask it for their dry runs.
package refuse

import (
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/headers"
	"github.com/yekbar-go/yekbar/internal/catalog/reasons"
)

// Replay returns the error for a dead message that must not be replayed, or nil. corrected says
// that a person has given a payload. anyway says that the person accepts a second effect.
func Replay(reason string, corrected, anyway bool) error {
	switch r := reasons.Of(reason); {
	case r.MayRepeat() && !anyway:
		return fmt.Errorf("%w: it is held as %s", yekbar.ErrMayRepeat, reason)
	case r.NoPayload && !corrected:
		return yekbar.ErrUndecoded
	}
	return nil
}

// BulkReplay reports whether a replay of many messages leaves out those with this reason. A
// person must look at each of them. A reason of a later release may mean that they took effect.
func BulkReplay(reason string) bool {
	isKnown := reasons.Of(reason).Name == reason
	return !isKnown || Replay(reason, false, false) != nil
}

// BulkReplayChosen is BulkReplay for a person who has chosen this very reason. That allows the
// conflicts of a consumer, because its worker applies only those that have got a new ID. An effect
// keeps its ID.
func BulkReplayChosen(reason string, isEffect bool) bool {
	mayGetNewID := reason == yekbar.ReasonConflict && !isEffect
	return BulkReplay(reason) && !mayGetNewID
}

// Restore says why a message must not be restored, or returns "". claim is the state of its claim,
// or "". held is the message that is held under its ID, or nil.
//
// A restore also needs a copy: see audit.Action.Discards.
func Restore(claim yekbar.State, held *yekbar.HeldMessage) (why string) {
	switch {
	case held != nil:
		return "it is " + string(held.State)
	case claim == yekbar.StateApplied:
		return "a message with this ID was applied"
	}
	return ""
}

// CancelledTimer is why a timer without a claim must not be restored.
const CancelledTimer = "the timer was cancelled or forgotten since, so only a handler can set it again"

// RestoreUnclaimed returns the error for the copy of a message whose claim is gone, or nil. A
// discarded timer keeps its claim until a transaction cancels it, and must not fire after that.
func RestoreUnclaimed(copied *yekbar.HeldMessage) error {
	isTimer := copied.Message.Header.Get(headers.TimerSetAt) != "" && len(copied.Fingerprint) == 0
	if isTimer {
		return fmt.Errorf("%w: %s", yekbar.ErrNotDiscarded, CancelledTimer)
	}
	return nil
}

// RestoreAfterRename returns the error for a restore under a former name whose claim has moved. The
// message would have a claim under both names, and the next move would drop the restored one.
func RestoreAfterRename(presentName string) error {
	return fmt.Errorf("%w: its consumer was renamed; restore it as a message of %q", yekbar.ErrNotDiscarded, presentName)
}
