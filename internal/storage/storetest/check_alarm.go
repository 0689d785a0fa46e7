package storetest

import (
	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
)

func alarmHoldsEffects[Tx any](e *env[Tx]) {
	s := e.backend
	e.mustRegister(suite, recovery.Effects)
	e.mustRegister("orders", "a queue")
	e.mustPlan("m-1", planned("e-1"), planned("e-2"))

	resume := func(consumer string) func() error {
		return func() error { return s.SetPaused(e.ctx, consumer, false, someone) }
	}
	raise := func() error { return recovery.RaiseAlarm(e.ctx, s, "orders") }
	release := func(marked ...string) func() error {
		return func() error {
			alarm, err := recovery.ReadAlarm(e.ctx, s)
			if alarm == nil {
				e.Fatalf("no alarm is open; the error is %v", err)
			}
			return alarm.Release(e.ctx, s, marked, someone)
		}
	}
	wantHeld := func(when string) {
		e.Helper()
		e.refused("BeginCall "+when, yekbar.ErrRestoreAlarm, func() error {
			_, _, err := e.tryCall("e-2", always)
			return err
		})
		e.refused("the resume of an effect "+when, yekbar.ErrRestoreAlarm, resume(suite))
	}

	// The alarm holds an effect that has no pause, and it holds nothing but effects.
	e.done("raising the alarm", raise)
	wantHeld("during an alarm")
	e.wantRecords()
	e.done("the resume of a consumer during an alarm", resume("orders"))
	e.done("a pause during an alarm", func() error { return s.SetPaused(e.ctx, suite, true, someone) })

	e.done("releasing other effects", release("other", suite+"-2"))
	wantHeld("after the release of other effects")
	if by, paused, err := s.Paused(e.ctx, suite); !paused || by != someone {
		e.Errorf("after a refused resume, Paused returned %v, %v and error %v; want the pause of %v", by, paused, err, someone)
	}

	e.done("releasing the effect", release("other", suite))
	e.done("the resume of a released effect", resume(suite))
	e.beginCall("e-1", 0, true)

	e.done("raising the alarm again", raise)
	wantHeld("during a second alarm")

	e.done("ending the alarm", func() error { return recovery.EndAlarm(e.ctx, s, someone) })
	e.done("the resume after an alarm", resume(suite))
	e.beginCall("e-2", 0, true)
}
