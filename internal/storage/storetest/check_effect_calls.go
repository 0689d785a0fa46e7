package storetest

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func effectCallChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "effects: without a time for repeats, one of 20 callers begins the call", run: callOnce[Tx], single: true},
		{name: "effects: a call is repeated only within a time after the first one", run: callAgain[Tx], single: true},
		{name: "effects: of two processes that find a call undone, one begins the next", run: callsUndone[Tx], single: true},
		{name: "effects: a known answer ends the calls", run: callAnswered[Tx], single: true},
		{name: "effects: a call begins only while the message is parked", run: callInFlight[Tx]},
		{name: "effects: FindCalls returns only the effects that have a record", run: callsFound[Tx]},
	}
}

// always is a time for repeats that never ends.
const always time.Duration = math.MaxInt64

// tryCall calls BeginCall.
func (e *env[Tx]) tryCall(id string, repeat time.Duration) (c storage.EffectCalls, begun bool, err error) {
	begun, err = retry(e.ctx, func() (begun bool, err error) {
		c, begun, err = e.backend.BeginCall(e.ctx, suite, id, storage.AnyVersion, repeat)
		return begun, err
	})
	return c, begun, err
}

// beginCall calls BeginCall, which must begin a call or not.
func (e *env[Tx]) beginCall(id string, repeat time.Duration, want bool) storage.EffectCalls {
	e.Helper()
	c, begun, err := e.tryCall(id, repeat)
	if err != nil {
		e.Fatalf("BeginCall of effect %q returned error %v, want none", id, err)
	}
	if begun != want {
		e.Errorf("BeginCall of effect %q, with repeat %v, returned begun %v and the record %+v; want begun %v", id, repeat, begun, c, want)
	}
	return c
}

// findCalls returns the records of effects.
func (e *env[Tx]) findCalls(consumer string, ids ...string) map[string]storage.EffectCalls {
	e.Helper()
	o := e.backend
	return get(e, "FindCalls", func() (map[string]storage.EffectCalls, error) { return o.FindCalls(e.ctx, consumer, ids) })
}

// wantRecords checks which of the effects e-1 and e-2 have a record.
func (e *env[Tx]) wantRecords(want ...string) {
	e.Helper()
	got := slices.Sorted(maps.Keys(e.findCalls(suite, "e-1", "e-2")))
	if !slices.Equal(got, want) {
		e.Errorf("FindCalls returned records of the effects %q, want %q", got, want)
	}
}

// none says that no call is unclear.
const none time.Duration = -1

// wantCalls compares a record. age is how long ago the first unclear call began, or
// none.
func (e *env[Tx]) wantCalls(c storage.EffectCalls, calls, undone int, age time.Duration) {
	e.Helper()
	ok := c.Calls == calls && c.Undone == undone && !c.Now.IsZero()
	if age == none {
		ok = ok && c.BegunAt.IsZero()
	} else {
		ok = ok && within(c.Now.Sub(c.BegunAt), age)
	}
	if !ok {
		e.Errorf("the record of an effect's calls is %+v; want %d calls, %d of them undone, and BegunAt %v before Now (zero if that is %v)", c, calls, undone, age, none)
	}
}

// wantLastCall compares how long ago the last call began.
func (e *env[Tx]) wantLastCall(c storage.EffectCalls, age time.Duration) {
	e.Helper()
	if !within(c.Now.Sub(c.CalledAt), age) {
		e.Errorf("the last call of an effect began at %v, want %v before %v", c.CalledAt, age, c.Now)
	}
}

// within compares a time that a store has measured. Instance.Later may round.
func within(got, want time.Duration) bool { return got > want-time.Second && got < want+patience }

func callOnce[Tx any](e *env[Tx]) {
	e.mustPlan("m-1", planned("e-1"))
	var begun atomic.Int32
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			c, ok, err := e.tryCall("e-1", 0)
			if err != nil || c.Calls != 1 {
				e.Errorf("one of 20 simultaneous calls of BeginCall returned the record %+v and error %v, want 1 call", c, err)
			}
			if ok {
				begun.Add(1)
			}
		})
	}
	all.Wait()
	if begun.Load() != 1 {
		e.Errorf("%d of 20 simultaneous calls of BeginCall may make the call, want 1", begun.Load())
	}
	e.later(-time.Hour) // as after a failover to a server whose clock is behind
	e.beginCall("e-1", 0, false)
}

func callAgain[Tx any](e *env[Tx]) {
	s := e.backend
	e.mustPlan("m-1", planned("e-1"))
	for undone := range 2 {
		undone *= 3
		c := e.beginCall("e-1", time.Hour, true)
		e.wantCalls(c, undone+1, undone, 0)
		e.later(40 * time.Minute)
		c = e.beginCall("e-1", time.Hour, true)
		e.wantCalls(c, undone+2, undone, 40*time.Minute)
		e.wantLastCall(c, 0)
		e.later(40 * time.Minute)
		for _, repeat := range []time.Duration{0, time.Hour, 79 * time.Minute} {
			c = e.beginCall("e-1", repeat, false)
			e.wantCalls(c, undone+2, undone, 80*time.Minute)
			e.wantLastCall(c, 40*time.Minute)
		}
		c = e.beginCall("e-1", always, true)
		e.wantCalls(c, undone+3, undone, 80*time.Minute)

		e.done("UndoCalls", func() error {
			ok, err := s.UndoCalls(e.ctx, suite, "e-1", c)
			if err == nil && !ok {
				e.Error("UndoCalls returned false, want true: no other call has begun")
			}
			return err
		})
		e.wantCalls(e.findCalls(suite, "e-1")["e-1"], undone+3, undone+3, none)
	}
}

func callsUndone[Tx any](e *env[Tx]) {
	s := e.backend
	undo := func(c storage.EffectCalls) (bool, error) {
		return retry(e.ctx, func() (bool, error) { return s.UndoCalls(e.ctx, suite, "e-1", c) })
	}
	want := func(c storage.EffectCalls, want bool) {
		e.Helper()
		if ok, err := undo(c); err != nil || ok != want {
			e.Errorf("UndoCalls returned %v and error %v, want %v", ok, err, want)
		}
	}
	e.mustPlan("m-1", planned("e-1"))
	want(storage.EffectCalls{Calls: 1}, false) // the effect has no record
	c := e.beginCall("e-1", 0, true)
	want(c, true)
	want(c, true) // the other process, before the first one goes on
	next := e.beginCall("e-1", 0, true)
	want(c, false) // the other process, afterwards
	e.beginCall("e-1", 0, false)
	e.wantCalls(e.findCalls(suite, "e-1")["e-1"], 2, 1, 0)

	for round := range 5 {
		c = next
		var begun atomic.Int32
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() {
				ok, err := undo(c)
				if ok && err == nil {
					_, ok, err = e.tryCall("e-1", 0)
				}
				if err != nil {
					e.Errorf("one of four processes that undo the same calls got error %v, want none", err)
				}
				if ok {
					begun.Add(1)
				}
			})
		}
		all.Wait()
		if begun.Load() != 1 {
			e.Fatalf("round %d: %d of four processes that undid the same calls may make the next call, want 1", round, begun.Load())
		}
		next = e.findCalls(suite, "e-1")["e-1"]
	}
}

func callAnswered[Tx any](e *env[Tx]) {
	s := e.backend
	for id, want := range map[string][]byte{
		"nil": nil, "empty": {}, "bytes": []byte("\x00\xff \u00e9'\\"), "long": bytes.Repeat([]byte{0, 0xff}, 100_000),
	} {
		e.mustPlan("plans-"+id, planned(id))
		answer := func() error { return s.SetAnswer(e.ctx, suite, id, want) }
		e.done("SetAnswer without a record", answer)
		if c := e.beginCall(id, 0, true); c.Calls != 1 || c.Answer != nil || c.Key != "" {
			e.Errorf("the record of the first call is %+v, want 1 call without an answer", c)
		}
		e.done("SetAnswer", answer)
		c, found := e.beginCall(id, always, false), e.findCalls(suite, id)[id]
		for _, got := range [][]byte{c.Answer, found.Answer} {
			if got == nil || !bytes.Equal(got, want) {
				e.Errorf("SetAnswer got %.20q, and the record has the answer %.20q (nil: %v); want the same, and not nil", want, got, got == nil)
			}
		}
		e.wantCalls(c, 1, 0, 0)
	}
}

func callInFlight[Tx any](e *env[Tx]) {
	s := e.backend
	refused := func(what, id string) {
		e.Helper()
		e.refused("BeginCall of "+what, yekbar.ErrNotHeld, func() error {
			_, _, err := s.BeginCall(e.ctx, suite, id, storage.AnyVersion, always)
			return err
		})
	}
	refused("an effect that was never planned", "e-1")
	e.mustPlan("m-1", planned("e-1"), planned("e-2"), planned("e-3"))
	e.buryUnknown("e-1")
	refused("a dead effect", "e-1")
	e.applyParked("e-2", "n")
	refused("an applied effect", "e-2")
	if e.hasOneWriter {
		return
	}
	for _, result := range []error{errBusiness, nil} {
		// The lease of the worker that applies the effect has ended.
		applying := e.startClaimInFlight(parkedClaim("e-3"), "n")
		var begun bool
		beginning := e.start(func() (_ []yekbar.Claimed, err error) {
			_, begun, err = e.tryCall("e-3", always)
			return nil, err
		})
		e.blocked(beginning)
		applying.release <- result
		e.await(applying.running, "the attempt that applies the effect")
		e.await(beginning, "BeginCall")
		if result == nil {
			e.wantError(beginning.err, yekbar.ErrNotHeld)
		} else if beginning.err != nil || !begun {
			e.Errorf("BeginCall waited for an attempt that failed, and returned begun %v and error %v; want it to begin the call", begun, beginning.err)
		}
	}
	e.wantRecords()
}

func callsFound[Tx any](e *env[Tx]) {
	s := e.backend
	e.mustPlan("m-1", planned("e-1"), planned("e-2"), planned("e-2", func(h *yekbar.HeldMessage) { h.Consumer = "other" }))
	e.beginCall("e-1", 0, true)
	e.done("BeginCall for another consumer", func() error {
		_, begun, err := s.BeginCall(e.ctx, "other", "e-2", storage.AnyVersion, 0)
		if err == nil && !begun {
			e.Error("the first BeginCall of an effect of another consumer did not begin the call")
		}
		return err
	})
	e.wantRecords("e-1")
	if got := e.findCalls(suite); len(got) != 0 {
		e.Errorf("FindCalls without IDs returned %+v, want nothing", got)
	}

	// IDs are compared byte for byte.
	odd := []string{"e", "E", "e ", "\u00e9", "e\u0301", "'", "\\", "{a,b}", "\"", strings.Repeat("\u00e9", 256)}
	var hs []*yekbar.HeldMessage
	for _, id := range odd {
		hs = append(hs, planned(id))
	}
	e.mustPlan("m-2", hs...)
	for _, id := range odd {
		e.beginCall(id, 0, true)
	}
	found := e.findCalls(suite, append(numbered("m", 500), odd...)...)
	for _, id := range odd {
		if found[id].Calls != 1 {
			e.Errorf("FindCalls returned the record %+v of the effect %.20q, want 1 call", found[id], id)
		}
	}
	if len(found) != len(odd) {
		e.Errorf("FindCalls returned %d records, want %d", len(found), len(odd))
	}
}
