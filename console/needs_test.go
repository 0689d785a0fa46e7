package console

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/settings"
)

func TestTheOverviewShowsALossAndAChangedSetting(t *testing.T) {
	l := newLab(t, Config{})
	must.Succeed(l, l.store.ChangeSettings(t.Context(), "inventory", func(s *settings.Settings, now time.Time) {
		s.LostAt, s.Changed = now, map[string]time.Time{"Entity": now}
	}))
	l.get("checks?wait=1").says("yekbar recover", "--identity")
	l.get("").says("The database was restored", "A setting has changed")
}
