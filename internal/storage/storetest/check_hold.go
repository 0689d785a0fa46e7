package storetest

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/yekbar-go/yekbar"
)

func holdChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "Hold stores a message that has no claim", run: holdNew[Tx], single: true},
		{name: "Hold refuses an applied message, unless its transaction boundary broke", run: holdApplied[Tx]},
		{name: "Hold replaces a parked message, but a dead one stays dead", run: holdAgain[Tx]},
		{name: "Hold stores any content", run: holdContent[Tx]},
		{name: "Hold waits for an attempt in flight", run: holdInFlight[Tx]},
		{name: "of Hold and Attempt at the same time, exactly one succeeds", run: holdRace[Tx]},
		{name: "simultaneous calls of Hold store one message, dead if any call says so", run: holdSeveral[Tx]},
		{name: "Claim.FromParked applies a parked message once", run: fromParked[Tx], single: true},
	}
}

func holdNew[Tx any](e *env[Tx]) {
	for i, state := range []yekbar.State{yekbar.StateDead, yekbar.StateParked} {
		id := string(state)
		e.wantHold(held(id, state, yekbar.ReasonPermanent))
		e.wantClaims(i + 1)
		e.wantHeld(i + 1)
		e.wantState(id, state)
	}
	other := held("dead", yekbar.StateDead, yekbar.ReasonPermanent)
	other.Consumer = "other"
	e.wantHold(other)
	e.wantClaims(3)
	e.wantHeld(3)
}

func holdApplied[Tx any](e *env[Tx]) {
	s := e.backend
	e.apply("m-1", e.adds("n"))
	for _, reason := range []string{yekbar.ReasonPermanent, yekbar.ReasonAttempts, yekbar.ReasonConflict, yekbar.ReasonIdentity, yekbar.ReasonUndecodable} {
		for _, state := range []yekbar.State{yekbar.StateDead, yekbar.StateParked} {
			if e.hold(s, held("m-1", state, reason)) {
				e.Errorf("Hold as %s (reason %s) replaced the claim of an applied message, want it to return false", state, reason)
			}
			e.wantClaims(1)
			e.wantHeld(0)
			e.wantState("m-1", yekbar.StateApplied)
		}
	}
	if !e.hold(s, held("m-1", yekbar.StateDead, yekbar.ReasonBoundary)) {
		e.Error("Hold with ReasonBoundary returned false and left the claim applied, want it dead: a redelivery would be treated as a duplicate although a part may be missing")
	}
	e.wantClaims(1)
	e.wantHeld(1)
	e.wantState("m-1", yekbar.StateDead)
	e.wantCounter("n", 1)
}

func holdAgain[Tx any](e *env[Tx]) {
	for _, step := range []struct{ state, want yekbar.State }{
		{yekbar.StateParked, yekbar.StateParked},
		{yekbar.StateParked, yekbar.StateParked},
		{yekbar.StateDead, yekbar.StateDead},
		{yekbar.StateParked, yekbar.StateDead},
		{yekbar.StateDead, yekbar.StateDead},
	} {
		e.wantHold(held("m-1", step.state, yekbar.ReasonPermanent))
		e.wantClaims(1)
		e.wantHeld(1)
		e.wantState("m-1", step.want)
	}
}

func holdContent[Tx any](e *env[Tx]) {
	for i, h := range heldContents() {
		e.wantHold(h)
		e.wantHeld(i + 1)
	}
	e.wantClaims(len(heldContents()))
}

func holdInFlight[Tx any](e *env[Tx]) {
	s := e.backend
	for i, commit := range []bool{true, false} {
		id := fmt.Sprintf("m-%d", i)
		first := e.startInFlight(id, id)
		stored := make(chan bool, 1)
		holding := e.start(func() ([]yekbar.Claimed, error) {
			stored <- e.hold(s, held(id, yekbar.StateDead, yekbar.ReasonPermanent))
			return nil, nil
		})
		e.blocked(holding)
		if commit {
			first.release <- nil
		} else {
			first.release <- errBusiness
		}
		e.await(first.running, "the attempt in flight")
		if commit && first.err != nil {
			e.Errorf("the attempt in flight returned error %v, want none", first.err)
		}
		e.await(holding, "Hold")
		if <-stored == commit {
			e.Errorf("Hold waited for an attempt in flight (which committed: %v) and returned %v, want %v", commit, commit, !commit)
		}
	}
	e.wantHeld(1)
	e.wantClaims(2)
	e.wantState("m-0", yekbar.StateApplied)
	e.wantState("m-1", yekbar.StateDead)
}

func holdRace[Tx any](e *env[Tx]) {
	s := e.backend
	const rounds = 40
	holds, applies := 0, 0
	for i := range rounds {
		id := fmt.Sprintf("m-%d", i)
		var stored, fresh bool
		var both sync.WaitGroup
		hold := func() { stored = e.hold(s, held(id, yekbar.StateDead, yekbar.ReasonPermanent)) }
		attempt := func() {
			got, err := e.settle(claimsOf(id), e.adds(id))
			if err != nil {
				e.Errorf("Attempt, at the same time as Hold, returned error %v, want none", err)
				return
			}
			fresh = got[0].Fresh
		}
		if i%2 == 0 {
			hold, attempt = attempt, hold
		}
		both.Go(hold)
		both.Go(attempt)
		both.Wait()
		if stored == fresh {
			e.Fatalf("round %d: Hold stored the message: %v, Attempt applied it: %v; want exactly one of the two", i, stored, fresh)
		}
		want := 0
		if fresh {
			applies, want = applies+1, 1
		} else {
			holds++
		}
		e.wantCounter(id, want)
	}
	e.wantClaims(rounds)
	e.wantHeld(holds)
	e.Logf("%d applied, %d held", applies, holds)
}

func holdSeveral[Tx any](e *env[Tx]) {
	s := e.backend
	const rounds = 12
	for i := range rounds {
		id := fmt.Sprintf("m-%d", i)
		var all sync.WaitGroup
		for n := range 4 {
			all.Go(func() {
				state := yekbar.StateDead
				if n%2 == 0 {
					state = yekbar.StateParked
				}
				if !e.hold(s, held(id, state, yekbar.ReasonAttempts)) {
					e.Errorf("round %d: one of four simultaneous calls of Hold returned false (already applied), want true", i)
				}
			})
		}
		all.Wait()
		e.wantState(id, yekbar.StateDead) // in whatever order the calls ran
		e.wantHeld(i + 1)
	}
	e.wantClaims(rounds)
}

func fromParked[Tx any](e *env[Tx]) {
	s := e.backend
	parked := parkedClaim("m-1")
	attempt := func(fn body[Tx]) (yekbar.Claimed, error) {
		got, err := e.settle([]yekbar.Claim{parked}, fn)
		if err != nil {
			return yekbar.Claimed{}, err
		}
		return got[0], nil
	}
	if got, err := attempt(e.adds("n")); err != nil || got.Fresh || got.State != "" {
		e.Errorf("Attempt with FromParked, for a message without a claim, returned %s; want one result that is not fresh and has no state", answer([]yekbar.Claimed{got}, err))
	}
	e.wantClaims(0)
	e.hold(s, held("m-1", yekbar.StateParked, yekbar.ReasonPermanent))
	_, err := attempt(func(ctx context.Context, tx Tx, fresh []int) error {
		return errors.Join(e.adds("n")(ctx, tx, fresh), errBusiness)
	})
	e.wantError(err, errBusiness)
	e.wantState("m-1", yekbar.StateParked)
	if got, err := attempt(e.adds("n")); err != nil || !got.Fresh {
		e.Errorf("Attempt with FromParked, for a parked message, returned %s; want a fresh claim", answer([]yekbar.Claimed{got}, err))
	}
	if got, err := attempt(e.adds("n")); err != nil || got.Fresh || got.State != yekbar.StateApplied {
		e.Errorf("the second Attempt with FromParked returned %s, want a duplicate in state %q", answer([]yekbar.Claimed{got}, err), yekbar.StateApplied)
	}
	e.wantClaims(1)
	e.wantCounter("n", 1)
	e.wantState("m-1", yekbar.StateApplied)

	e.hold(s, held("m-2", yekbar.StateDead, yekbar.ReasonPermanent))
	parked = parkedClaim("m-2")
	if got, err := attempt(e.adds("n")); err != nil || got.Fresh || got.State != yekbar.StateDead {
		e.Errorf("Attempt with FromParked, for a dead message, returned %s; want a duplicate in state %q", answer([]yekbar.Claimed{got}, err), yekbar.StateDead)
	}
	e.wantCounter("n", 1)

	e.hold(s, held("m-3", yekbar.StateParked, yekbar.ReasonPermanent))
	parked = parkedClaim("m-3")
	var both sync.WaitGroup
	for range 2 {
		both.Go(func() {
			if _, err := attempt(e.adds("once")); err != nil {
				e.Errorf("one of two simultaneous attempts for a parked message returned error %v, want none", err)
			}
		})
	}
	both.Wait()
	e.wantCounter("once", 1)
}
