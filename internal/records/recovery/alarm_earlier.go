package recovery

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// Earlier releases don't know the alarm's entries in the audit log. This file reads the alarms that
// their workers have raised, and notices when their program yekbar has ended an alarm.

// An alarmState is the alarm's newest entry.
type alarmState struct {
	State
	endedBy *yekbar.Actor // has run yekbar recover since an open entry; the stage is then Finished
}

func (s alarmState) foundBy() string {
	if len(s.Names) == 0 {
		return ""
	}
	return s.Names[0]
}

func readAlarmState(ctx context.Context, store storage.Backend) (s alarmState, err error) {
	s.State, err = alarmSubject.Read(ctx, store)
	if err != nil || !s.Open() {
		return s, err
	}
	if s.Began.IsZero() {
		s.Began = s.Entry.At
	}

	for e, err := range store.Audit(ctx, yekbar.AuditFilter{Consumer: audit.Everyone}) {
		if err != nil || e.ID <= s.Entry.ID {
			return s, err
		}
		if endsAlarm(e) {
			s.Stage = Finished
			s.endedBy = &e.By
			break
		}
	}
	return s, nil
}

// endsAlarm reports whether the entry is that of yekbar recover --finish or --nothing-restored.
func endsAlarm(e *yekbar.AuditEntry) bool {
	if e.Action != audit.Recover {
		return e.Action == audit.NothingRestored
	}
	s, err := Recover.parse(e.Detail)
	return err == nil && s.Stage == Finished
}

// earlierAlarm returns the newest alarm that only the settings have, or nil.
//
// A person could deal with such an alarm by resuming the effects, which left it open. So it holds
// only the effects that are still paused. If there is none, it lapses after settings.ReportedFor.
func earlierAlarm(ctx context.Context, store storage.Backend, all map[string]settings.Settings, now time.Time) (_ *Alarm, err error) {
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
