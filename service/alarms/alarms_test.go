package alarms_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/service/alarms"
)

func TestEachAlarmBeginsAndEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store, now := t.Context(), memtest.New(), time.Now()
		ada := yekbar.Actor{Name: "ada", Reason: "a test"}
		want := func(s alarms.State) {
			t.Helper()
			if got, err := alarms.Read(ctx, store); got != s || err != nil {
				t.Errorf("got %+v, %v; want %+v", got, err, s)
			}
		}
		want(alarms.State{})

		must.Succeed(t, store.ChangeSettings(ctx, "inventory", func(s *settings.Settings, now time.Time) {
			s.LostAt = now
			s.Changed = map[string]time.Time{"Entity": now}
		}))
		must.Succeed(t, recovery.Recover.Write(ctx, store, recovery.State{Stage: recovery.Rewound, Began: now.Add(-time.Hour)}, ada))
		for _, kind := range []string{minutes.Relay, minutes.HTTP, minutes.Worker} {
			must.Succeed(t, store.SaveMinutes(ctx, []storage.WorkerMinute{{
				Width: minutes.Narrow, Minute: now, SeenAt: now, Worker: kind, Kind: kind, State: minutes.Unhealthy,
				Problems: []string{"a problem"}, Warnings: []yekbar.Warning{{Text: kind}},
			}}))
		}
		want(alarms.State{Restored: true, RecoveryAge: time.Hour, ChangedSettings: 1, UnhealthyRelays: 1, Warnings: 2})

		must.Succeed(t, settings.Recovered(ctx, store))
		must.Succeed(t, store.ChangeSettings(ctx, "inventory", (*settings.Settings).Confirm))
		must.Succeed(t, recovery.Recover.Write(ctx, store, recovery.State{Stage: recovery.Finished}, ada))
		<-time.After(90 * time.Second) // the relay and the handler were killed
		want(alarms.State{})
	})
}

func TestReadRefusesWhatIsNoStore(t *testing.T) {
	if got, err := alarms.Read(t.Context(), struct{}{}); got != (alarms.State{}) || err == nil {
		t.Errorf("got %+v, %v; want an error", got, err)
	}
}
