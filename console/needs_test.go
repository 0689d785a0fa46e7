package console

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/losses"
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

func TestTheOverviewShowsLostMessages(t *testing.T) {
	l := newLab(t, Config{})
	must.Get(losses.Add(t.Context(), l.store, losses.Records{{Consumer: "inventory", Loss: broker.Loss{Partition: "orders/3", From: "10", To: "60"}}}))
	l.get("").says("The broker has lost messages of", "orders/3, at the offsets 10 to 59", "--loss")
	l.get("checks?wait=1").says("orders/3, at the offsets 10 to 59", "--loss")
	l.get("audit").says("Messages lost")
}
