package refuse

import (
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
)

func TestReplay(t *testing.T) {
	for _, c := range []struct {
		reason            string
		corrected, anyway bool
		want              error
	}{
		{reason: yekbar.ReasonAttempts},
		{reason: yekbar.ReasonConflict, corrected: true, want: yekbar.ErrMayRepeat},
		{reason: yekbar.ReasonConflict, anyway: true},
		{reason: yekbar.ReasonUndecodable, anyway: true, want: yekbar.ErrUndecoded},
		{reason: yekbar.ReasonUndecodable, corrected: true},
	} {
		if err := Replay(c.reason, c.corrected, c.anyway); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestRestore(t *testing.T) {
	for _, c := range []struct {
		claim yekbar.State
		held  *yekbar.HeldMessage
		want  string
	}{
		{"", nil, ""},               // forgotten
		{yekbar.StateDead, nil, ""}, // discarded
		{yekbar.StateDead, &yekbar.HeldMessage{State: yekbar.StateDead}, "it is dead"},
		{yekbar.StateApplied, nil, "a message with this ID was applied"},
	} {
		if got := Restore(c.claim, c.held); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestABulkReplayLeavesOutAReasonOfALaterRelease(t *testing.T) {
	for reason, want := range map[string]bool{yekbar.ReasonAttempts: false, yekbar.ReasonConflict: true, "half-applied": true} {
		if got := BulkReplay(reason); got != want {
			t.Errorf("%s is left out: %v", reason, got)
		}
	}
}
