package recovery

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// alarmInSettings returns the newest alarm that only the settings have, or nil. Workers for schema
// version 11 and earlier have stored their alarms only there.
//
// A person could deal with it by resuming the effects, which left it open. So it holds only the
// effects that are still paused. If there is none, it lapses after settings.ReportedFor.
func alarmInSettings(ctx context.Context, store storage.Backend, all map[string]settings.Settings, now time.Time) (_ *Alarm, err error) {
	var a Alarm
	for _, name := range settings.WithOpenAlarm(all) {
		if at := all[name].LostAt; at.After(a.FoundAt) {
			a = Alarm{FoundBy: name, FoundAt: at}
		}
	}
	if a.FoundAt.IsZero() {
		return nil, nil
	}

	a.stillPaused, err = effectsPausedSince(ctx, store, a.FoundAt)
	if len(a.stillPaused) == 0 && now.Sub(a.FoundAt) >= settings.ReportedFor {
		return nil, err
	}
	return &a, err
}

func effectsPausedSince(ctx context.Context, store storage.Backend, alarmAt time.Time) (names []string, _ error) {
	all, err := store.ListConsumers(ctx)
	if err != nil {
		return nil, err
	}

	for _, c := range all {
		if c.Subscription != Effects || !c.Paused {
			continue
		}
		still, err := isPausedSince(ctx, store, c, alarmAt)
		if err != nil {
			return names, err
		}
		if still {
			names = append(names, c.Name)
		}
	}
	return names, nil
}

// isPausedSince reports whether a paused effect has been paused ever since an alarm.
func isPausedSince(ctx context.Context, store storage.Backend, c yekbar.ConsumerStatus, alarmAt time.Time) (bool, error) {
	cameWithAlarm := func(by yekbar.Actor, at time.Time) bool { return by == settings.Alarm() || !at.After(alarmAt) }
	if cameWithAlarm(c.PausedBy, c.PausedAt) {
		return true, nil
	}

	// A person's later pause may have replaced that pause.
	for e, err := range store.Audit(ctx, yekbar.AuditFilter{Consumer: c.Name, NoDetail: true}) {
		if err != nil || e.Action == audit.Resume {
			return false, err
		}
		if e.Action == audit.Pause && cameWithAlarm(e.By, e.At) {
			return true, nil
		}
	}
	return false, nil
}
