package storetest

import (
	"fmt"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// These checks run several steps in an order in which a careless store applies a
// message twice, or holds it twice.
func scheduleChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "a dead message that is delivered again stays dead", run: deadThenDelivered[Tx], single: true},
		{name: "a message that another worker has applied can't become dead", run: appliedThenDead[Tx], single: true},
		{name: "a dead message that is sent again and replayed is applied once", run: deadThenReplayed[Tx], single: true},
		{name: "of a parked copy and the broker's copy at the same time, one is applied", run: parkedAndBroker[Tx]},
		{name: "of Discard and an attempt at the same time, exactly one succeeds", run: replayedAndDiscarded[Tx]},
	}
}

// deliver handles a delivery by the broker. The handler succeeds.
func (e *env[Tx]) deliver(id string, fresh bool, state yekbar.State) {
	e.Helper()
	got, err := e.settle(claimsOf(id), e.adds(id))
	if err != nil || got[0].Fresh != fresh || (!fresh && got[0].State != state) {
		e.Errorf("a delivery of %q returned %s, want Fresh %v and the state %q", id, answer(got, err), fresh, state)
	}
}

// deadThenDelivered is what happens if a worker dies after Hold and before it
// acknowledges.
func deadThenDelivered[Tx any](e *env[Tx]) {
	if _, err := e.settle(claimsOf("m-1"), e.failing("m-1")); err == nil {
		e.Error("an attempt whose handler failed returned no error")
	}
	e.bury("m-1")
	e.deliver("m-1", false, yekbar.StateDead) // by the next worker
	for range 2 {
		// That worker may also fail before it claims, and hold the message again.
		e.wantHold(held("m-1", yekbar.StateDead, yekbar.ReasonUndecodable))
		e.wantHold(held("m-1", yekbar.StateParked, yekbar.ReasonDelayed))
	}
	e.deliver("m-1", false, yekbar.StateDead)
	if h := e.one("m-1"); h.Reason != yekbar.ReasonPermanent || h.State != yekbar.StateDead {
		e.Errorf("a dead message that was held again has state %s and reason %s, want the first ones: %s and %s", h.State, h.Reason, yekbar.StateDead, yekbar.ReasonPermanent)
	}
	e.wantDue(10, time.Hour)
	e.wantHeld(1)
	e.wantClaims(1)
	e.wantCounter("m-1", 0)
}

func appliedThenDead[Tx any](e *env[Tx]) {
	s := e.backend
	if _, err := e.settle(claimsOf("m-1"), e.failing("m-1")); err == nil {
		e.Error("an attempt whose handler failed returned no error")
	}
	e.deliver("m-1", true, "") // by another worker, after the first one has lost its lease
	for _, state := range []yekbar.State{yekbar.StateDead, yekbar.StateParked} {
		if e.hold(s, held("m-1", state, yekbar.ReasonAttempts)) {
			e.Errorf("Hold as %s replaced the claim of a message that another worker had applied, want it to return false", state)
		}
	}
	e.deliver("m-1", false, yekbar.StateApplied)

	// The same happens to a parked message whose lease ends.
	e.park("m-2", 0)
	e.wantDue(10, time.Minute, "m-2")
	e.later(2 * time.Minute)
	e.wantDue(10, time.Hour, "m-2")
	e.applyParked("m-2", "m-2")
	if e.hold(s, held("m-2", yekbar.StateDead, yekbar.ReasonAttempts)) {
		e.Error("Hold replaced the claim of a parked message that another worker had applied, want it to return false")
	}
	if got, err := e.tryParked("m-2", "m-2"); err != nil || got.Fresh || got.State != yekbar.StateApplied {
		e.Errorf("Attempt for a parked message that another worker had applied returned %s, want a duplicate in state %q", answer([]yekbar.Claimed{got}, err), yekbar.StateApplied)
	}
	e.wantHeld(0)
	e.wantClaims(2)
	e.wantCounter("m-1", 1)
	e.wantCounter("m-2", 1)
}

func deadThenReplayed[Tx any](e *env[Tx]) {
	s := e.backend
	e.bury("m-1")
	e.deliver("m-1", false, yekbar.StateDead) // the producer has sent it again
	e.done("Replay", func() error { return s.Replay(e.ctx, suite, "m-1", storage.AnyVersion, nil, someone) })
	e.deliver("m-1", false, yekbar.StateParked)
	e.wantHeld(1)
	e.wantDue(10, time.Hour, "m-1")
	e.applyParked("m-1", "m-1")
	e.deliver("m-1", false, yekbar.StateApplied)
	e.refused("Replay of an applied message", yekbar.ErrNotHeld, func() error { return s.Replay(e.ctx, suite, "m-1", storage.AnyVersion, nil, someone) })
	if e.hold(e.backend, held("m-1", yekbar.StateDead, yekbar.ReasonPermanent)) {
		e.Error("Hold replaced the claim of a message that was replayed and applied, want it to return false")
	}
	e.wantHeld(0)
	e.wantClaims(1)
	e.wantCounter("m-1", 1)
}

func parkedAndBroker[Tx any](e *env[Tx]) {
	s := e.backend
	const rounds = 12
	for i := range rounds {
		id := fmt.Sprintf("m-%d", i)
		e.park(id, 0)
		var all sync.WaitGroup
		var mu sync.Mutex
		fresh := 0
		count := func(what string, got yekbar.Claimed, err error) {
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				e.Errorf("round %d: Attempt for %s returned error %v, want none", i, what, err)
			}
			if got.Fresh {
				fresh++
			}
		}
		for range 2 {
			all.Go(func() {
				got, err := e.tryParked(id, id)
				count("a parked copy", got, err)
			})
			all.Go(func() {
				got, err := e.settle(claimsOf(id), e.adds(id))
				if err != nil {
					got = []yekbar.Claimed{{}}
				}
				count("the broker's copy", got[0], err)
			})
		}
		all.Go(func() { e.hold(s, held(id, yekbar.StateParked, yekbar.ReasonDelayed)) }) // by a worker whose attempt failed; it may run before or after the others
		all.Wait()
		if fresh != 1 {
			e.Fatalf("round %d: %d of four copies were applied, want 1", i, fresh)
		}
		e.wantCounter(id, 1)
		e.wantState(id, yekbar.StateApplied)
	}
	e.wantHeld(0)
	e.wantClaims(rounds)
}

func replayedAndDiscarded[Tx any](e *env[Tx]) {
	s := e.backend
	const rounds = 12
	left := 0
	for i := range rounds {
		id := fmt.Sprintf("m-%d", i)
		e.bury(id)
		e.done("Replay", func() error { return s.Replay(e.ctx, suite, id, storage.AnyVersion, nil, someone) })
		var all sync.WaitGroup
		var discarded, applied bool
		all.Go(func() {
			_, err := retry(e.ctx, func() (struct{}, error) { return struct{}{}, s.Discard(e.ctx, suite, id, storage.AnyVersion, someone) })
			discarded = err == nil
		})
		all.Go(func() {
			got, err := e.tryParked(id, id)
			if err != nil {
				e.Errorf("round %d: Attempt for a parked message returned error %v, want none", i, err)
			}
			applied = got.Fresh
		})
		all.Wait()
		if discarded == applied {
			e.Fatalf("round %d: Discard succeeded: %v, Attempt applied the message: %v; want exactly one of the two", i, discarded, applied)
		}
		want := map[bool]int{true: 1}[applied]
		left += want
		e.wantCounter(id, want)
	}
	e.wantHeld(0)
	e.wantClaims(rounds)
	e.Logf("%d applied, %d discarded", left, rounds-left)
}
