package storetest

import (
	"bytes"
	"errors"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

func renamesBack[Tx any](e *env[Tx]) {
	wantRenamed := func(former, name string) {
		e.Helper()
		for _, id := range []string{"early", "late"} {
			e.wantStateBy(name, id, yekbar.StateApplied)
		}
		if err := e.register(former, "s"); !errors.As(err, new(*yekbar.RenamedError)) {
			e.Errorf("Register of the former name %q returned error %v, want a *RenamedError", former, err)
		}
		for _, c := range []string{former, name} {
			if _, paused, err := e.backend.Paused(e.ctx, c); paused != (c == former) || err != nil {
				e.Errorf("after %q was renamed to %q, Paused of %q returned %v, %v; want only the former name paused", former, name, c, paused, err)
			}
		}
	}
	e.apply("early", e.adds("n"))
	e.mustRegister("new", "s", suite)
	e.apply("late", e.adds("n"))
	e.mustRegister("new", "")
	wantRenamed(suite, "new")
	e.registerAtOnce(suite, "s", "new")
	wantRenamed("new", suite)
}

func renamesInSteps[Tx any](e *env[Tx]) {
	pauseFirst := func(name, former string, want error) {
		e.Helper()
		err := e.backend.Register(e.ctx, storage.Registration{Consumer: name, Subscription: "s", FormerNames: []string{former}, PauseFirst: true})
		if !errors.Is(err, want) {
			e.Fatalf("Register of %q with the former name %q returned error %v, want %v", name, former, err, want)
		}
	}
	wantPaused := func(want bool) {
		e.Helper()
		if _, paused, err := e.backend.Paused(e.ctx, suite); paused != want || err != nil {
			e.Errorf("Paused returned %v, %v; want %v", paused, err, want)
		}
	}
	pauseFirst(suite, "never used", nil)
	e.apply("early", e.adds("n"))
	for range 2 {
		pauseFirst("new", suite, settings.ErrMoveWaits)
	}
	e.done("SetPaused", func() error {
		return e.backend.SetPaused(e.ctx, suite, false, yekbar.Actor{Name: "test", Reason: "a mistake"})
	})
	wantPaused(true)
	e.wantState("early", yekbar.StateApplied)
	e.mustRegister("new", "")

	pauseFirst(suite, "new", settings.ErrMoveWaits)
	wantPaused(true) // its claims are not back yet
	e.mustRegister(suite, "")
	wantPaused(false)
}

func renamesOpenClaim[Tx any](e *env[Tx]) {
	e.needLockWait()
	e.mustRegister(suite, "s")
	open := e.startInFlight("open", "n")
	e.wantError(e.backend.Register(e.ctx, storage.Registration{Consumer: "new", FormerNames: []string{suite}, PauseFirst: true}), settings.ErrMoveWaits)
	moving := e.start(func() ([]yekbar.Claimed, error) {
		return nil, e.backend.Register(e.ctx, storage.Registration{Consumer: "new"})
	})
	e.blocked(moving)
	open.release <- nil
	e.await(open.running, "Attempt")
	e.await(moving, "Register")
	if moving.err != nil { // it may refuse instead of waiting
		e.mustRegister("new", "")
	}
	e.wantStateBy("new", "open", yekbar.StateApplied)
}

func renamesCall[Tx any](e *env[Tx]) {
	calls := e.backend
	for _, consumer := range []string{"old", suite} {
		h := held("m", yekbar.StateParked, yekbar.ReasonPlanned)
		h.Consumer = consumer
		e.wantHold(h)
	}
	if _, begun, err := calls.BeginCall(e.ctx, "old", "m", storage.AnyVersion, 0); !begun || err != nil {
		e.Fatalf("the first BeginCall returned %v, %v; want true", begun, err)
	}
	e.mustRegister(suite, "s", "old")
	if _, begun, err := calls.BeginCall(e.ctx, suite, "m", storage.AnyVersion, 0); begun || err != nil {
		e.Errorf("BeginCall under the new name returned %v, %v; want false, because a call has begun", begun, err)
	}
	e.wantHeld(1)
}

func renamesConflict[Tx any](e *env[Tx]) {
	const applied, parked, dead = yekbar.StateApplied, yekbar.StateParked, yekbar.StateDead

	// The ID of each case has a claim that stays, and under the other name a held message with
	// another payload.
	cases := []struct {
		id, keptBy, lostBy string
		kept, lost         yekbar.State
	}{
		{"a", suite, "old", applied, parked},
		{"b", suite, "old", applied, dead},
		{"c", suite, "old", parked, parked},
		{"d", suite, "old", dead, parked},
		{"e", "old", suite, applied, parked},
		{"f", "old", suite, applied, dead},
	}
	holdOther := func(consumer, id string, state yekbar.State) *yekbar.HeldMessage {
		h := held(id, state, yekbar.ReasonNearLimit)
		if state == dead {
			h.Reason = yekbar.ReasonPermanent
		}
		h.Consumer = consumer
		h.Message.Payload = []byte("another payload of " + id)
		h.Fingerprint = h.Message.Fingerprint()
		ofKey(id)(h)
		e.wantHold(h)
		return h
	}

	others := map[string]*yekbar.HeldMessage{}
	for _, c := range cases {
		others[c.id] = holdOther(c.lostBy, c.id, c.lost)
		if c.kept != applied {
			h := held(c.id, c.kept, yekbar.ReasonPermanent)
			h.Consumer = c.keptBy
			e.wantHold(h)
		} else if got, err := e.settle(e.claimBy(c.keptBy, c.id), e.adds("n")); err != nil || !got[0].Fresh {
			e.Fatalf("a new message returned %s, want a fresh claim", answer(got, err))
		}
	}
	e.mustRegister(suite, "s", "old")

	// A late copy of a conflict makes no second dead letter.
	holdOther("old", "a", parked)
	e.mustRegister(suite, "")

	conflicts := map[string]*yekbar.HeldMessage{}
	for _, h := range e.list(yekbar.HeldFilter{Consumer: suite}) {
		if h.Reason == yekbar.ReasonConflict {
			conflicts[h.Message.ID] = h
		}
	}
	for _, c := range cases {
		e.wantState(c.id, c.kept)
		got := conflicts[c.id]
		if got == nil || len(got.Errors) == 0 {
			e.Errorf("message %q was %s under the name %q, and %s with another payload under %q; after the rename it is no dead conflict with an error", c.id, c.lost, c.lostBy, c.kept, c.keptBy)
			continue
		}

		last := got.Errors[len(got.Errors)-1]
		if messageids.OriginalOf(last) != c.id {
			e.Errorf("the last error of a conflict is %q, want a ConflictError about %q", last, c.id)
		}

		want := others[c.id]
		want.Consumer = suite
		want.MessageID = got.MessageID
		want.State = dead
		want.Reason = yekbar.ReasonConflict
		want.Errors = append(want.Errors, last)
		want.Ordered = false // a conflict holds no key
		e.wantWhole(got, want)

		stored, err := e.backend.Claim(e.ctx, suite, got.MessageID)
		if err != nil || stored.State != dead || !bytes.Equal(stored.Fingerprint, want.Fingerprint) {
			e.Errorf("the conflict of %q has the claim %+v, %v; want a dead claim with its own fingerprint", c.id, stored, err)
		}
	}
	e.wantHeld(len(cases) + 2) // the claims of "c" and "d" have held messages, too
}

func settingsKept[Tx any](e *env[Tx]) {
	s := e.backend
	raise := func(consumer string) {
		_, err := retry(e.ctx, func() (struct{}, error) {
			return struct{}{}, s.ChangeSettings(e.ctx, consumer, func(s *settings.Settings, _ time.Time) { s.Retention++ })
		})
		if err != nil {
			e.Errorf("ChangeSettings returned error %v", err)
		}
	}
	var workers sync.WaitGroup
	for range 4 {
		workers.Go(func() { raise(suite) })
	}
	workers.Wait()
	e.mustRegister("new", "s", suite)
	raise("new")
	e.mustRegister(suite, "s", "new")
	all, now, err := s.ReadSettings(e.ctx)
	if err != nil || len(all) != 1 || all[suite].Retention != 5 {
		e.Errorf("ReadSettings returned %+v, %v; want one consumer with all five changes", all, err)
	}
	wantClaims := func(since time.Time, want bool) {
		e.Helper()
		if got, err := s.HasClaims(e.ctx, suite, since); got != want || err != nil {
			e.Errorf("HasClaims since %v returned %v, %v; want %v", since, got, err, want)
		}
	}
	wantClaims(time.Time{}, false)
	e.bury("dead")
	wantClaims(time.Time{}, true)
	wantClaims(now.Add(-time.Hour), false)
	e.apply("applied", e.adds("n"))
	wantClaims(now.Add(-time.Hour), true)
	wantClaims(now.Add(time.Hour), false)
}
