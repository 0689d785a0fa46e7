package storetest

import (
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func effectOperatorChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "effects: a call that has begun is remembered until the message is forgotten", run: callRemembered[Tx]},
		{name: "effects: a renamed consumer's effects keep their calls", run: callRenamed[Tx]},
		{name: "effects: EffectDone stores the answer and makes the effect due", run: effectDone[Tx], single: true},
		{name: "effects: RepeatEffect lets a worker make the call of a dead effect again", run: effectRepeated[Tx], single: true},
		{name: "effects: AssumeCalled records a call for each held effect that may have been called", run: callsAssumed[Tx], single: true},
		{name: "effects: during the alarm of a restore, no call begins and no effect is resumed", run: alarmHoldsEffects[Tx], single: true},
	}
}

// buryUnknown makes a planned effect dead, because its call may have been made.
func (e *env[Tx]) buryUnknown(id string) {
	e.Helper()
	e.wantHold(held(id, yekbar.StateDead, yekbar.ReasonUnknown))
}

func callRemembered[Tx any](e *env[Tx]) {
	s := e.backend
	e.mustPlan("m-1", planned("e-1"))
	e.beginCall("e-1", 0, true)
	after := func(what string, do func() error) {
		e.Helper()
		e.done(what, do)
		e.wantCalls(e.findCalls(suite, "e-1")["e-1"], 1, 0, 0)
	}
	e.buryUnknown("e-1")
	e.refused("Replay of an effect whose call may have been made", yekbar.ErrMayRepeat, func() error {
		return s.Replay(e.ctx, suite, "e-1", storage.AnyVersion, nil, someone)
	})
	after("Discard", func() error { return s.Discard(e.ctx, suite, "e-1", storage.AnyVersion, someone) })
	after("Restore", func() error { return e.backend.Restore(e.ctx, suite, "e-1", someone) })
	after("ReplayAnyway", func() error { return e.backend.ReplayAnyway(e.ctx, suite, "e-1", storage.AnyVersion, nil, someone) })
	e.beginCall("e-1", 0, false)
	e.done("Forget", func() error { return s.Forget(e.ctx, suite, "e-1", someone) })
	e.wantRecords()
	e.mustPlan("m-2", planned("e-1"))
	e.beginCall("e-1", 0, true)
}

func callRenamed[Tx any](e *env[Tx]) {
	s := e.backend
	e.mustPlan("m-1", planned("e-1", func(h *yekbar.HeldMessage) { h.Consumer = "old" }))
	e.done("BeginCall", func() error {
		_, _, err := s.BeginCall(e.ctx, "old", "e-1", storage.AnyVersion, 0)
		return err
	})
	e.mustRegister(suite, "effects", "old")
	e.wantRecords("e-1")
	if got := e.findCalls("old", "e-1"); len(got) != 0 {
		e.Errorf("after a consumer was renamed, FindCalls for its former name returned %+v, want nothing", got)
	}
	e.beginCall("e-1", 0, false)
	e.wantDue(10, time.Hour, "e-1")
}

func effectDone[Tx any](e *env[Tx]) {
	s := e.backend
	o := e.backend
	done := func(id string, answer []byte) func() error {
		return func() error { return o.EffectDone(e.ctx, suite, id, storage.AnyVersion, answer, someone) }
	}
	want := func(id, answer string) {
		e.Helper()
		e.wantDue(10, time.Hour, id)
		if c := e.beginCall(id, always, false); c.Answer == nil || string(c.Answer) != answer {
			e.Errorf("after EffectDone the answer to effect %q is %q (nil: %v), want %q", id, c.Answer, c.Answer == nil, answer)
		}
	}
	e.refused("EffectDone of an unknown effect", yekbar.ErrNotHeld, done("e-1", []byte("yes")))
	hour := func(h *yekbar.HeldMessage) { h.Delay = time.Hour }
	e.mustPlan("m-1", planned("e-1"), planned("e-2", hour), planned("e-3", hour))
	e.beginCall("e-1", 0, true)
	e.buryUnknown("e-1")
	given := []byte("yes \x00\xff")
	e.done("EffectDone of a dead effect", done("e-1", given))
	given[0] = 'Y' // the store has kept a copy
	want("e-1", "yes \x00\xff")
	e.done("EffectDone of a parked effect without calls", done("e-2", nil))
	want("e-2", "")
	e.beginCall("e-3", 0, true)
	e.done("SetAnswer", func() error { return s.SetAnswer(e.ctx, suite, "e-3", []byte("late")) })
	e.done("EffectDone without an answer", done("e-3", nil))
	want("e-3", "late")
	e.applyParked("e-1", "n")
	e.refused("EffectDone of an applied effect", yekbar.ErrNotHeld, done("e-1", []byte("yes")))
	e.wantState("e-1", yekbar.StateApplied)
	e.wantActions("done e-1", "done e-2", "done e-3")
	for _, a := range e.audit(yekbar.AuditFilter{Consumer: suite}) {
		if a.By != someone || (a.MessageID == "e-1" && string(a.Detail) != "yes \x00\xff") {
			e.Errorf("the audit log has the entry %+v, want the answer as its Detail, and By %+v", a, someone)
		}
	}
}

func effectRepeated[Tx any](e *env[Tx]) {
	s := e.backend
	o := e.backend
	repeat := func(id, key string) func() error {
		return func() error { return o.RepeatEffect(e.ctx, suite, id, storage.AnyVersion, key, someone) }
	}
	e.refused("RepeatEffect of an unknown effect", yekbar.ErrNotHeld, repeat("e-1", ""))
	e.mustPlan("m-1", planned("e-1"), planned("e-2"))
	e.refused("RepeatEffect of a parked effect", yekbar.ErrNotHeld, repeat("e-1", ""))
	e.wantDue(10, time.Hour, "e-1", "e-2")

	e.beginCall("e-1", 0, true)
	for calls, step := range []struct{ key, want string }{{"", ""}, {"key \u00e9", "key \u00e9"}, {"", "key \u00e9"}, {"another", "another"}} {
		e.done("SetAnswer", func() error { return s.SetAnswer(e.ctx, suite, "e-1", []byte("refused")) })
		e.buryUnknown("e-1")
		e.done("RepeatEffect", repeat("e-1", step.key))
		if h := e.takeOne(); h.MessageID != "e-1" || h.Attempts != 0 || len(h.Errors) != 0 {
			e.Errorf("after RepeatEffect, TakeDue returned %+v, want the effect e-1 without attempts and errors", h)
		}
		c := e.beginCall("e-1", 0, true)
		e.wantCalls(c, calls+2, calls+1, 0)
		if c.Key != step.want || c.Answer != nil {
			e.Errorf("after RepeatEffect with the key %q the record is %+v, want the key %q and no answer", step.key, c, step.want)
		}
		e.beginCall("e-1", 0, false)
	}

	e.wantHold(held("e-2", yekbar.StateDead, yekbar.ReasonPermanent)) // it has no record
	e.done("RepeatEffect of an effect without calls", repeat("e-2", "key"))
	if c := e.beginCall("e-2", 0, true); c.Calls != 1 || c.Key != "key" {
		e.Errorf("after RepeatEffect of an effect without calls the record is %+v, want 1 call and the new key", c)
	}
	e.wantActions("again e-1", "again e-1", "again e-1", "again e-1", "again e-2")
}

func callsAssumed[Tx any](e *env[Tx]) {
	s := e.backend
	o := e.backend
	assume := func(want int) {
		e.Helper()
		if n := get(e, "AssumeCalled", func() (int, error) { return o.AssumeCalled(e.ctx, suite, someone) }); n != want {
			e.Errorf("AssumeCalled returned %d, want %d", n, want)
		}
	}
	assume(0)
	e.mustPlan("m-1", planned("others", func(h *yekbar.HeldMessage) { h.Consumer = "other" }),
		planned("new"), planned("dead"), planned("undone"), planned("begun"), planned("answered"), planned("applied"))
	e.wantHold(held("dead", yekbar.StateDead, yekbar.ReasonPermanent))
	e.applyParked("applied", "n")
	e.later(time.Hour)
	for _, id := range []string{"undone", "answered"} {
		c := e.beginCall(id, 0, true)
		e.done("UndoCalls", func() error {
			_, err := s.UndoCalls(e.ctx, suite, id, c)
			return err
		})
	}
	e.beginCall("begun", 0, true)
	e.done("SetAnswer", func() error { return s.SetAnswer(e.ctx, suite, "answered", []byte("yes")) })
	assume(3)
	found := e.findCalls(suite, "new", "dead", "undone", "begun", "answered", "applied", "others")
	if len(found) != 5 {
		e.Errorf("after AssumeCalled the records are %+v, want those of the five held effects", found)
	}
	e.wantCalls(found["new"], 1, 0, time.Hour)
	e.wantLastCall(found["new"], 0)
	e.wantCalls(found["dead"], 1, 0, time.Hour)
	e.wantCalls(found["undone"], 2, 1, time.Hour)
	e.wantCalls(found["begun"], 1, 0, 0)
	e.wantCalls(found["answered"], 1, 1, none)
	e.beginCall("new", 0, false)
	if got := e.findCalls("other", "others"); len(got) != 0 {
		e.Errorf("AssumeCalled recorded calls for another consumer: %+v", got)
	}
	e.beginCall("new", 2*time.Hour, true)
	assume(0)
	e.wantActions("restored ", "restored ", "restored ")
}

// effectActions returns the decisions about effects, which need a name and a reason.
func (e *env[Tx]) effectActions(id string, by yekbar.Actor) map[string]func() error {
	o := e.backend
	return map[string]func() error{
		"EffectDone":   func() error { return o.EffectDone(e.ctx, suite, id, storage.AnyVersion, nil, by) },
		"RepeatEffect": func() error { return o.RepeatEffect(e.ctx, suite, id, storage.AnyVersion, "", by) },
		"AssumeCalled": func() error {
			_, err := o.AssumeCalled(e.ctx, suite, by)
			return err
		},
	}
}
