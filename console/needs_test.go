package console

import (
	"net/http"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/losses"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

func TestTheOverviewShowsALossAndAChangedSetting(t *testing.T) {
	l := newLab(t, Config{})
	must.Succeed(l, l.store.ChangeSettings(t.Context(), "inventory", func(s *settings.Settings, now time.Time) {
		s.LostAt, s.Changed = now, map[string]time.Time{"Entity": now}
	}))
	l.get("checks?wait=1").says("yekbar recover", "--identity")
	l.get("").says("The database was restored", "A setting has changed")
}

func TestTheConsoleResumesNoEffectDuringAnAlarm(t *testing.T) {
	l := newLab(t, Config{})
	must.Succeed(l, l.store.Register(t.Context(), storage.Registration{Consumer: "charge", Subscription: recovery.Effects}))
	must.Succeed(l, l.store.SetPaused(t.Context(), "charge", true, yekbar.Actor{Name: "ada", Reason: "to be safe"}))
	olderTab := l.get("consumer?name=charge")
	must.Succeed(l, recovery.RaiseAlarm(t.Context(), l.store, "inventory"))

	olderTab.submit("resume", "reason", "it looks fine").want(http.StatusConflict, "yekbar recover")
	l.get("checks?wait=1").says("yekbar recover").lacks("yekbar resume")
	l.get("").says("The database was restored").lacks("Resume")
	l.get("consumer?name=charge").says("to be safe", "It waits for a recovery").lacks("Resume", "yekbar resume")
	if _, paused, err := l.store.Paused(t.Context(), "charge"); !paused {
		t.Errorf("the effect was resumed; the error is %v", err)
	}
}

func TestTheOverviewShowsLostMessages(t *testing.T) {
	l := newLab(t, Config{})
	must.Get(losses.Add(t.Context(), l.store, losses.Records{{Consumer: "inventory", Loss: broker.Loss{Partition: "orders/3", From: "10", To: "60"}}}))
	l.get("").says("The broker has lost messages of", "orders/3, at the offsets 10 to 59", "--loss")
	l.get("checks?wait=1").says("orders/3, at the offsets 10 to 59", "--loss")
	l.get("audit").says("Messages lost")
}
