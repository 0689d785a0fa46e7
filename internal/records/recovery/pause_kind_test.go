package recovery

import (
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

func TestWhichPauseReplacesWhich(t *testing.T) {
	all := []PauseKind{ByPauseAll, ByAlarm, ByRecovery}
	for _, c := range []struct {
		present    PauseKind
		by         yekbar.Actor
		replacedBy []PauseKind
	}{
		{NotPaused, yekbar.Actor{}, all},
		{ByPauseAll, yekbar.Actor{Name: "ada", Reason: PauseAll.prefix() + "a copy"}, []PauseKind{ByAlarm, ByRecovery}},
		{ByRename, settings.Renamed(), []PauseKind{ByAlarm}},
		{ByPerson, yekbar.Actor{Name: "ada", Reason: "a deploy"}, nil},
		{ByAlarm, settings.Alarm(), nil},
		{ByRecovery, yekbar.Actor{Name: "ada", Reason: Recover.prefix() + "restored"}, nil},
	} {
		status := yekbar.ConsumerStatus{Paused: c.present != NotPaused, PausedBy: c.by}
		if got := PauseOf(status); got != c.present {
			t.Errorf("the pause by %+v is %q, want %q", c.by, got, c.present)
		}

		for _, next := range all {
			want := slices.Contains(c.replacedBy, next)
			if got := next.Replaces(c.present); got != want {
				t.Errorf("%q replaces %q: got %v, want %v", next, c.present, got, want)
			}
		}
	}
}
