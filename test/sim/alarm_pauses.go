package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// People pause and resume the effect before an alarm, after it, and during the recovery. Whatever
// they do, no call may begin until a command has ended the alarm.

// withPausesToBeSafe calls startWorkers, which may raise the alarm. A person pauses the effect or
// everything before that, and tries to resume afterwards.
func (w *world) withPausesToBeSafe(startWorkers func()) {
	pausesAll := w.on["pause"] && w.oneIn(2)
	if pausesAll {
		w.setPauseAll("pause --all", true)
	}
	if w.oneIn(2) {
		w.locked(w.pauseEffect)
	}

	startWorkers()

	if pausesAll {
		w.setPauseAll("resume --all", false)
	}
	w.locked(w.tryToResumeEffect)
}

// meddleDuringAlarm pauses and resumes the effect while its workers run, until the alarm ends.
func (w *world) meddleDuringAlarm() {
	for range 10 {
		w.pause(10 * time.Second)
		w.locked(func() {
			if w.alarmed && !w.pausing {
				pick(w.random, w.pauseEffect, w.tryToResumeEffect, w.dropPauseOfEffect)()
			}
		})
	}
}

// recordAlarm writes an entry of the audit log, and notes if that opens or ends the alarm.
func (s store) recordAlarm(ctx context.Context, e yekbar.AuditEntry) error {
	raises := e.Action == audit.Alarm && !s.p.isCommand && e.By == settings.Alarm()
	s.p.locked(func() {
		if raises {
			s.p.checkAlarm()
		} else {
			s.p.alarmed = false
		}
	})

	err := s.Database.Record(ctx, e)
	if raises && err == nil {
		s.p.locked(func() { s.p.alarmed = true })
	}
	return err
}

// beginCallChecked is BeginCall, which must begin no call during an alarm.
func (s store) beginCallChecked(ctx context.Context, consumer, id string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
	var alarmedBefore bool
	s.p.locked(func() { alarmedBefore = s.p.alarmed })

	calls, begun, err := s.Database.BeginCall(ctx, consumer, id, version, repeat)
	s.p.locked(func() {
		if errors.Is(err, yekbar.ErrRestoreAlarm) {
			s.p.occurred("alarm: a call is refused")
		}
		if begun && alarmedBefore && s.p.alarmed {
			s.p.violate("open alarm", "%s begins the call of %s during the alarm", s.p.name, id)
		}
	})
	return calls, begun, err
}

// The following methods need the lock.

// changeableEffect returns the effect's name, if a person can change it at once. The database must
// know it, and must not be renaming it.
func (w *world) changeableEffect() (name string, ok bool) {
	if w.orders.db.mayBlockAWrite() {
		return "", false
	}

	name = w.storedName(effectRole)
	return name, slices.ContainsFunc(must.Get(w.orders.db.Consumers(background)), func(c yekbar.ConsumerStatus) bool {
		return c.Name == name && c.Subscription == effect.Subscription && c.PausedBy != settings.Renamed()
	})
}

func (w *world) pauseEffect() {
	if name, ok := w.changeableEffect(); ok {
		w.log("*** a person pauses %s to be safe", name)
		must.Get(0, w.orders.db.SetPaused(background, name, true, person))
	}
}

func (w *world) tryToResumeEffect() {
	name, ok := w.changeableEffect()
	if !ok || !w.alarmed {
		return
	}

	w.occurred("alarm: a person tries to resume")
	if err := w.orders.db.SetPaused(background, name, false, person); !errors.Is(err, yekbar.ErrRestoreAlarm) {
		w.violate("open alarm", "the resume of %s during the alarm returns %v", name, err)
	}
}

// dropPauseOfEffect ends the effect's pause, so that only the alarm holds it. For that moment it gives
// the effect another subscription, so that the store allows it.
func (w *world) dropPauseOfEffect() {
	name, ok := w.changeableEffect()
	if !ok {
		return
	}

	w.log("*** %s loses its pause", name)
	db := w.orders.db
	must.Get(0, db.ConfirmSubscription(background, name, "no effect", person))
	must.Get(0, db.SetPaused(background, name, false, person))
	must.Get(0, db.ConfirmSubscription(background, name, effect.Subscription, person))
}
