package storetest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func registryChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "a changed subscription is refused until it is confirmed", run: subscriptions[Tx], single: true},
		{name: "a renamed consumer keeps its claims, held messages and positions", run: renames[Tx]},
		{name: "a consumer's former name is refused", run: formerNames[Tx], single: true},
		{name: "if both names of a renamed consumer have a claim, the applied one stays", run: renamesBoth[Tx]},
		{name: "a held message that conflicts with the other name's claim becomes a dead conflict", run: renamesConflict[Tx], single: true},
		{name: "a rename pauses the former name, moves late rows, and can be reversed", run: renamesBack[Tx], single: true},
		{name: "a rename with PauseFirst moves nothing yet", run: renamesInSteps[Tx], single: true},
		{name: "a rename with PauseFirst misses no open claim", run: renamesOpenClaim[Tx]},
		{name: "of an effect under both names, the one whose call has begun stays", run: renamesCall[Tx], single: true},
		{name: "a consumer's settings are changed in turn, and follow a rename", run: settingsKept[Tx], single: true},
		{name: "positions are stored by partition", run: positionsKept[Tx], single: true},
	}
}

func (e *env[Tx]) register(consumer, subscription string, former ...string) error {
	s := e.backend
	_, err := retry(e.ctx, func() (struct{}, error) {
		return struct{}{}, s.Register(e.ctx, storage.Registration{Consumer: consumer, Subscription: subscription, FormerNames: former})
	})
	return err
}

func (e *env[Tx]) mustRegister(consumer, subscription string, former ...string) {
	e.Helper()
	if err := e.register(consumer, subscription, former...); err != nil {
		e.Fatalf("Register of consumer %q (subscription %q, former names %q) returned error %v, want none", consumer, subscription, former, err)
	}
}

// registerAtOnce calls Register from four workers at the same time.
func (e *env[Tx]) registerAtOnce(consumer, subscription string, former ...string) {
	e.Helper()
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			if err := e.register(consumer, subscription, former...); err != nil {
				e.Errorf("one of four simultaneous calls of Register for consumer %q (subscription %q, former names %q) returned error %v, want none", consumer, subscription, former, err)
			}
		})
	}
	all.Wait()
}

func subscriptions[Tx any](e *env[Tx]) {
	s := e.backend
	want := func(stored, subscription string) {
		e.Helper()
		var se *yekbar.SubscriptionError
		if err := e.register(suite, subscription); !errors.As(err, &se) || *se != (yekbar.SubscriptionError{Consumer: suite, Stored: stored, Subscription: subscription}) {
			e.Errorf("Register with the subscription %q, where %q is stored, returned error %v; want a *SubscriptionError with both", subscription, stored, err)
		}
	}
	e.mustRegister(suite, "")
	e.registerAtOnce(suite, "nats A/x")
	for range 2 {
		e.mustRegister(suite, "nats A/x")
		e.mustRegister(suite, "")
		want("nats A/x", "nats B/x")
		want("nats A/x", "nats a/x")
	}
	e.mustRegister("other", "nats B/x")
	e.done("ConfirmSubscription", func() error { return s.ConfirmSubscription(e.ctx, suite, "nats B/x", someone) })
	e.mustRegister(suite, "nats B/x")
	want("nats B/x", "nats A/x")
	e.wantActions("confirm ")
}

// claimBy returns the claim of another consumer.
func (e *env[Tx]) claimBy(consumer, id string) []yekbar.Claim {
	c := claim(id)
	c.Consumer = consumer
	return []yekbar.Claim{c}
}

// wantStateBy delivers a message to a consumer. It must be a duplicate in this
// state.
func (e *env[Tx]) wantStateBy(consumer, id string, state yekbar.State) yekbar.Claimed {
	e.Helper()
	got, err := e.settle(e.claimBy(consumer, id), e.adds("unwanted"))
	if err != nil || got[0].Fresh || got[0].State != state {
		e.Fatalf("a delivery of message %q to consumer %q returned %s, want a duplicate in state %q", id, consumer, answer(got, err), state)
	}
	return got[0]
}

func renames[Tx any](e *env[Tx]) {
	const many = 250
	for i := range many {
		e.apply(fmt.Sprintf("m-%03d", i), e.adds("n"))
	}
	e.applyWithResult("m-result", "result")
	e.mustRegister(suite, "nats A/x")
	e.park("parked", 0)
	e.bury("dead")
	const held, claims = 2, many + 3
	e.fail("failing", "one")
	e.done("SavePositions", func() error { return e.backend.SavePositions(e.ctx, suite, map[string]string{"a": "1", "b": "2"}) })
	e.done("SavePositions", func() error { return e.backend.SavePositions(e.ctx, "new", map[string]string{"b": "3"}) })
	e.done("SetPaused", func() error { return e.backend.SetPaused(e.ctx, suite, true, someone) })
	e.registerAtOnce("new", "nats A/x", suite) // as the workers of a new release do
	e.mustRegister("new", "nats A/x", suite)   // as each later start does

	for i := range many {
		e.wantStateBy("new", fmt.Sprintf("m-%03d", i), yekbar.StateApplied)
	}
	if got := e.wantStateBy("new", "m-result", yekbar.StateApplied); string(got.Result) != "result" {
		e.Errorf("after its consumer was renamed, a message has the result %q, want \"result\"", got.Result)
	}
	e.wantClaims(claims)
	e.wantStateBy("new", "parked", yekbar.StateParked)
	e.wantStateBy("new", "dead", yekbar.StateDead)
	hs := get(e, "TakeDue", func() ([]*yekbar.HeldMessage, error) { return e.backend.TakeDue(e.ctx, "new", 10, time.Hour) })
	if len(hs) != 1 || hs[0].MessageID != "parked" || hs[0].Consumer != "new" {
		e.Errorf("TakeDue for the new name returned %+v, want the message \"parked\" with the new name", hs)
	}
	e.wantDue(10, time.Hour)
	e.wantHeld(held)
	got := get(e, "AddFailure", func() (storage.Attempts, error) { return e.backend.AddFailure(e.ctx, "new", "failing", "two") })
	e.wantAttempts("a failure after the consumer was renamed", got, 2, 0, false, "one", "two")
	e.wantPositions("new", map[string]string{"a": "1", "b": "3"})
	e.wantPositions(suite, nil)
	if st := e.status("new"); !st.Paused || st.PausedBy != someone {
		e.Errorf("the status of a paused consumer after it was renamed is %+v, want Paused by %+v", st, someone)
	}
	if st := e.status(suite); st.Name != "" {
		e.Errorf("Consumers lists the former name of a renamed consumer: %+v", st)
	}
	e.wantCounter("unwanted", 0)
}

func formerNames[Tx any](e *env[Tx]) {
	want := func(former, now string) {
		e.Helper()
		var re *yekbar.RenamedError
		if err := e.register(former, "s"); !errors.As(err, &re) || *re != (yekbar.RenamedError{Consumer: former, Now: now}) {
			e.Errorf("Register of %q, a former name of %q, returned error %v; want a *RenamedError with both", former, now, err)
		}
	}
	e.mustRegister("one", "s")
	e.mustRegister("two", "s", "one", "unborn")
	want("one", "two")
	want("unborn", "two")
	e.mustRegister("three", "s", "two", "one", "three")
	for _, former := range []string{"one", "two", "unborn"} {
		want(former, "three")
	}
	if err := e.register("thief", "s", "one"); err == nil {
		e.Error("Register gave a former name of one consumer to another one, want an error")
	}
	e.mustRegister("three", "s")
}

func renamesBoth[Tx any](e *env[Tx]) {
	states := []yekbar.State{yekbar.StateApplied, yekbar.StateParked, yekbar.StateDead}
	put := func(consumer, id string, state yekbar.State) {
		if state == yekbar.StateApplied {
			if got, err := e.settle(e.claimBy(consumer, id), e.adds("n")); err != nil || !got[0].Fresh {
				e.Fatalf("a new message returned %s, want a fresh claim", answer(got, err))
			}
			return
		}
		h := held(id, state, yekbar.ReasonPermanent)
		h.Consumer = consumer
		e.wantHold(h)
	}
	all, stays := map[string]yekbar.State{}, 0
	for _, old := range states {
		for _, own := range states {
			id := fmt.Sprintf("%s-%s", old, own)
			put("old", id, old)
			put(suite, id, own)
			all[id] = own
			if old == yekbar.StateApplied {
				all[id] = old
			}
			if all[id] != yekbar.StateApplied {
				stays++
			}
		}
	}
	e.mustRegister(suite, "s", "old")
	for _, id := range slices.Sorted(maps.Keys(all)) {
		e.wantStateBy(suite, id, all[id])
	}
	e.wantClaims(len(all))
	e.wantHeld(stays)
	e.wantCounter("unwanted", 0)
}

func (e *env[Tx]) wantPositions(consumer string, want map[string]string) {
	e.Helper()
	got := get(e, "Positions", func() (map[string]string, error) { return e.backend.Positions(e.ctx, consumer) })
	if !maps.Equal(got, want) {
		e.Errorf("Positions(%q) returned %q, want %q", consumer, got, want)
	}
}

func positionsKept[Tx any](e *env[Tx]) {
	s := e.backend
	save := func(consumer string, ps map[string]string) {
		e.Helper()
		e.done("SavePositions", func() error { return s.SavePositions(e.ctx, consumer, ps) })
	}
	e.wantPositions(suite, nil)
	save(suite, nil)
	save(suite, map[string]string{"orders/0": "17", "orders/1": "4", "Orders/1": "odd", "": "alone"})
	save("other", map[string]string{"orders/0": "1"})
	save(suite, map[string]string{"orders/1": "5", "orders/2": ""})
	e.wantPositions(suite, map[string]string{"orders/0": "17", "orders/1": "5", "Orders/1": "odd", "": "alone", "orders/2": ""})
	save(suite, map[string]string{"orders/0": "3"}) // after a rewind
	e.wantPositions(suite, map[string]string{"orders/0": "3", "orders/1": "5", "Orders/1": "odd", "": "alone", "orders/2": ""})
	e.wantPositions("other", map[string]string{"orders/0": "1"})
}
