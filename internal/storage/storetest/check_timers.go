package storetest

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func timerChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "timers: a change counts if, and only if, the transaction commits", run: timerCommits[Tx], single: true},
		{name: "timers: a move replaces all content, and leaves no row behind", run: timerMoves[Tx], single: true},
		{name: "timers: SetTimer replaces a timer in any state", run: timerReplaces[Tx]},
		{name: "timers: CancelTimer leaves only the claim of a timer that has fired", run: timerCancels[Tx]},
		{name: "timers: a lease from before a move is void", run: timerLeaseVoid[Tx]},
		{name: "timers: a firing can set and cancel its own key", run: timerRepeats[Tx], single: true},
		{name: "timers: a change waits for a firing", run: timerAwaitsFiring[Tx]},
		{name: "timers: a firing waits for a change", run: firingAwaitsTimer[Tx]},
		{name: "timers: changes wait for each other, also without a timer", run: timersInTurn[Tx]},
		{name: "timers: changes of different keys don't wait for each other", run: timersApart[Tx]},
		{name: "timers: Prune leaves a timer that was set again", run: timerOutlivesPrune[Tx]},
		{name: "timers: a timer that a person makes due counts as replayed", run: timerMadeDue[Tx]},
		{name: "timers: UnorderedKeys finds the parked messages that keep no order", run: unorderedKeys[Tx], single: true},
	}
}

func timerCommits[Tx any](e *env[Tx]) {
	kept := timer("kept", hour, "first")
	e.changeTimers(setting(kept))
	undone := []timerChange{setting(timer("new", 0, "undone")), setting(timer("kept", 0, "undone")), cancelling("kept")}
	fails := func(ctx context.Context, tx Tx) error {
		return errors.Join(e.changesTimers(undone...)(ctx, tx, nil), errBusiness)
	}

	_, err := e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, _ []int) error { return fails(ctx, tx) })
	e.wantError(err, errBusiness)
	for _, change := range undone {
		e.whileChangingTimers(change, false, func() {})
	}
	e.wantRows(1, 1)
	e.wantTimer(kept)

	// A change before the savepoint stays.
	moved := timer("kept", 2*hour, "second")
	e.apply("m-1", func(ctx context.Context, tx Tx, _ []int) error {
		if err := e.changesTimers(setting(moved))(ctx, tx, nil); err != nil {
			return err
		}
		if err := e.Savepoint(ctx, tx, fails); !errors.Is(err, errBusiness) {
			return err
		}
		return nil
	})
	e.wantRows(2, 1)
	e.wantTimer(moved)

	e.whileChangingTimers(cancelling("kept"), true, func() {})
	e.wantRows(1, 0)
}

func timerMoves[Tx any](e *env[Tx]) {
	const key = `ünï 'code' \ ?`
	full := timer(key, 3*hour, "")
	full.Message = yekbar.Message{
		ID: "second", Source: "/shop", Type: "idle", Subject: "17", Topic: "sessions", OrderingKey: key, Time: time.Unix(1_700_000_000, 123_456_789),
		Payload: []byte("\x00 \xff"), Header: yekbar.Header{{Name: "a", Value: []byte("\xff")}},
	}
	bare := timer(key, 2*hour, "")
	bare.Message.Payload = nil

	for _, h := range []*yekbar.HeldMessage{timer(key, 0, "first"), full, bare} {
		e.changeTimers(setting(h))
		e.wantRows(1, 1)
		e.wantTimer(h)
	}

	// In one transaction, the last change counts.
	last := timer(key, hour, "last")
	e.changeTimers(setting(full), cancelling(key), setting(bare), setting(last))
	e.wantRows(1, 1)
	e.wantTimer(last)

	e.wantDue(10, hour)
	e.later(61 * time.Minute)
	e.wantDue(10, hour, key)
}

// timersInEachState makes timers that are named after their states, and returns the names.
func (e *env[Tx]) timersInEachState() []string {
	e.Helper()
	fail := func(id string, state yekbar.State, reason string) {
		_, c := e.leaseTimer(id)
		e.done("Hold of a timer that has failed", e.holdIf(c.Version, held(id, state, reason)))
	}

	e.leaseTimer("leased")
	fail("retried", yekbar.StateParked, yekbar.ReasonDelayed)
	fail("dead", yekbar.StateDead, yekbar.ReasonPermanent)
	fail("discarded", yekbar.StateDead, yekbar.ReasonPermanent)
	e.done("Discard", func() error { return e.backend.Discard(e.ctx, suite, "discarded", storage.AnyVersion, someone) })
	_, c := e.leaseTimer("fired")
	e.fire(c, e.adds("first"))
	return []string{"leased", "retried", "dead", "discarded", "fired", "absent"}
}

func timerReplaces[Tx any](e *env[Tx]) {
	ids := e.timersInEachState()
	for _, id := range ids {
		h := timer(id, 0, "new")
		e.changeTimers(setting(h))
		e.wantTimer(h)
		e.fire(firingClaim(e.takeOne()), e.adds("n"))
	}
	e.wantCounter("n", len(ids))
	e.wantRows(len(ids), 0)
}

func timerCancels[Tx any](e *env[Tx]) {
	ids := e.timersInEachState()
	other := timer("leased", hour, "of another kind")
	other.Consumer = "other"
	e.changeTimers(setting(other))

	for _, id := range ids {
		e.changeTimers(cancelling(id))
	}
	e.wantRows(2, 1)
	if got, err := e.tryParked("fired", "n"); err != nil || got.State != yekbar.StateApplied {
		e.Errorf("after CancelTimer, the timer that has fired has %s and the error %v, want an applied claim", outcome(got), err)
	}
}

func timerLeaseVoid[Tx any](e *env[Tx]) {
	for _, payload := range []string{"leased", "another"} {
		old, c := e.leaseTimer("t")
		moved := timer("t", hour, payload)
		e.changeTimers(setting(moved))

		e.refused("Attempt for a timer that was moved", yekbar.ErrChanged, func() error {
			_, err := e.Store.Attempt(e.ctx, []yekbar.Claim{c}, e.adds("n"))
			return err
		})
		e.refused("Hold of a timer that was moved", yekbar.ErrChanged, e.holdIf(c.Version, held("t", yekbar.StateDead, yekbar.ReasonPermanent)))

		lease := storage.Lease{Consumer: suite, MessageID: "t", Due: old.Due}
		if due := get(e, "RenewLease", func() (time.Time, error) { return e.backend.RenewLease(e.ctx, lease, 0) }); !due.IsZero() {
			e.Errorf("RenewLease of a timer that was moved returned %v, want the zero time", due)
		}
		e.wantTimer(moved)
	}

	_, c := e.leaseTimer("t")
	e.changeTimers(cancelling("t"))
	if got, err := e.settle([]yekbar.Claim{c}, e.adds("n")); err != nil || got[0].Fresh {
		e.Errorf("Attempt for a timer that was cancelled returned %s, want no claim", answer(got, err))
	}
	e.refused("Hold of a timer that was cancelled", yekbar.ErrChanged, e.holdIf(c.Version, held("t", yekbar.StateDead, yekbar.ReasonPermanent)))
	e.wantRows(0, 0)
	e.wantCounter("n", 0)
}

func timerRepeats[Tx any](e *env[Tx]) {
	_, c := e.leaseTimer("t")
	next := timer("t", 0, "next")
	e.fire(c, e.changesTimers(setting(next)))
	e.wantRows(1, 1)
	e.wantTimer(next)

	e.fire(firingClaim(e.takeOne()), e.changesTimers(setting(next), cancelling("t")))
	e.wantRows(0, 0)

	_, c = e.leaseTimer("t")
	e.fire(c, e.changesTimers(cancelling("t")))
	e.wantRows(1, 0)
}

func timerAwaitsFiring[Tx any](e *env[Tx]) {
	e.needLockWait()
	race := func(id string, change timerChange, result error) {
		_, c := e.leaseTimer(id)
		firing := e.startClaimInFlight(c, id)
		waiting := e.startTimers(change)
		e.blocked(waiting)
		select {
		case <-waiting.ended:
			e.Errorf("the change of timer %q has ended with the error %v during the firing, want it to wait", id, waiting.err)
		default:
		}

		firing.release <- result
		e.await(firing.running, "the firing")
		if !errors.Is(firing.err, result) {
			e.Errorf("the firing of timer %q returned %s, want the error %v", id, firing.answer(), result)
		}
		e.awaitTimers(waiting)
	}

	race("cancelled-in-time", cancelling("cancelled-in-time"), errBusiness)
	e.wantRows(0, 0)
	race("cancelled-late", cancelling("cancelled-late"), nil)
	e.wantRows(1, 0)

	for id, result := range map[string]error{"moved": errBusiness, "set-again": nil} {
		h := timer(id, 0, "next")
		race(id, setting(h), result)
		e.wantTimer(h)
		e.fire(firingClaim(e.takeOne()), e.adds(id))
	}
	e.wantCounter("moved", 1)
	e.wantCounter("set-again", 2)
}

func firingAwaitsTimer[Tx any](e *env[Tx]) {
	e.needLockWait()
	for _, change := range []timerChange{setting(timer("t", hour, "leased")), cancelling("t")} {
		for _, commit := range []bool{true, false} {
			_, c := e.leaseTimer("t")
			var firing *running
			e.whileChangingTimers(change, commit, func() {
				firing = e.start(func() ([]yekbar.Claimed, error) { return e.settle([]yekbar.Claim{c}, e.adds("n")) })
				e.blocked(firing)
			})

			e.await(firing, "the firing")
			if fired := firing.err == nil && firing.fresh(); fired == commit {
				e.Errorf("the firing returned %s after a change (commit: %v), want it to be fresh only after a rollback", firing.answer(), commit)
			}
		}
	}
	e.wantCounter("n", 2)
}

func timersInTurn[Tx any](e *env[Tx]) {
	e.needLockWait()
	race := func(first, second timerChange) {
		var waiting *running
		e.whileChangingTimers(first, true, func() {
			waiting = e.startTimers(second)
			e.blocked(waiting)
		})
		e.awaitTimers(waiting)
	}

	// The key has no timer in the first round, and has one in the second.
	first, second := timer("t", hour, "first"), timer("t", 2*hour, "second")
	for _, start := range []timerChange{cancelling("t"), setting(timer("t", 3*hour, "old"))} {
		e.changeTimers(start)
		race(setting(first), cancelling("t"))
		e.wantRows(0, 0)

		for _, before := range []timerChange{setting(first), cancelling("t")} {
			e.changeTimers(start)
			race(before, setting(second))
			e.wantRows(1, 1)
			e.wantTimer(second)
		}
	}
}

// timersApart looks for InnoDB's locks of gaps, which would stop the neighbours of a key. A
// statement takes one if its row is missing. A deleted row counts as missing only once InnoDB has
// purged it, at a time of its choice. So only the key "absent" shows such a lock in every run.
func timersApart[Tx any](e *env[Tx]) {
	e.needLockWait()
	whileNeighboursChange := func(id string, change timerChange, commit bool) {
		before, after := id[:len(id)-1], id+"+"
		e.whileChangingTimers(change, commit, func() {
			e.awaitTimers(e.startTimers(setting(timer(before, hour, "before")), setting(timer(after, hour, "after"))))
			e.awaitTimers(e.startTimers(cancelling(before), cancelling(after)))
		})
	}

	for _, id := range e.timersInEachState() {
		whileNeighboursChange(id, cancelling(id), false)
		whileNeighboursChange(id, setting(timer(id, hour, "new")), true)
		whileNeighboursChange(id, setting(timer(id, hour, "moved")), true)
		whileNeighboursChange(id, cancelling(id), true)
	}
}

func timerOutlivesPrune[Tx any](e *env[Tx]) {
	e.window(hour)
	for _, id := range []string{"fired", "set-before", "set-meanwhile"} {
		_, c := e.leaseTimer(id)
		e.fire(c, e.adds("n"))
	}
	e.changeTimers(setting(timer("set-before", 0, "again")))
	e.age()
	e.later(61 * time.Second)

	var pruning *running
	e.whileChangingTimers(setting(timer("set-meanwhile", 0, "again")), true, func() {
		pruning = e.start(func() ([]yekbar.Claimed, error) {
			return retry(e.ctx, func() ([]yekbar.Claimed, error) {
				_, _, err := e.backend.Prune(e.ctx, suite, 10)
				return nil, err
			})
		})
		e.blocked(pruning)
	})
	e.await(pruning, "Prune")
	if pruning.err != nil {
		e.Errorf("Prune beside SetTimer returned error %v, want none", pruning.err)
	}

	e.prune(10)
	e.wantRows(2, 2)
	for _, h := range e.take(10, hour) {
		e.fire(firingClaim(h), e.adds("n"))
	}
	e.wantCounter("n", 5)
}

func timerMadeDue[Tx any](e *env[Tx]) {
	e.changeTimers(setting(timer("one", hour, "one")), setting(timer("many", hour, "many")))
	e.park("no timer", hour)
	makeDue := func(id string) {
		e.done("MakeDue", func() error { return e.backend.MakeDue(e.ctx, suite, id, storage.AnyVersion, someone) })
	}

	makeDue("one")
	makeDue("no timer")
	many := e.bulk("", 0, "many").Messages
	if changed := get(e, "MakeDueMany", func() ([]string, error) { return e.backend.MakeDueMany(e.ctx, suite, many, someone) }); len(changed) == 0 {
		makeDue("many") // the store may leave out any message
	}

	now := get(e, "MinuteClock", func() (time.Time, error) { return e.backend.MinuteClock(e.ctx) })
	got := map[string]string{}
	for _, h := range e.take(10, hour) {
		got[h.MessageID] = h.Reason
		if h.At.After(now.Add(time.Second)) {
			e.Errorf("message %q is due, but has At %v, want no later than %v", h.MessageID, h.At, now)
		}
	}
	if want := map[string]string{"one": yekbar.ReasonReplayed, "many": yekbar.ReasonReplayed, "no timer": yekbar.ReasonDelayed}; !maps.Equal(got, want) {
		e.Errorf("the due messages have the reasons %v, want %v", got, want)
	}
}

func unorderedKeys[Tx any](e *env[Tx]) {
	const odd = "k \x00\xff"
	withKey := func(key string) func(*yekbar.HeldMessage) {
		return func(h *yekbar.HeldMessage) { h.Message.OrderingKey = key }
	}
	for _, m := range []struct{ id, key string }{{"first", "a"}, {"keyless", ""}, {"odd", odd}, {"last", "a"}, {"capital", "A"}, {"padded", "a "}, {"not asked for", "b"}} {
		e.park(m.id, hour, withKey(m.key))
	}
	e.park("ordered", hour, ofKey("c"))
	e.bury("dead", withKey("d"))
	e.park("of another consumer", hour, withKey("e"), func(h *yekbar.HeldMessage) { h.Consumer = "other" })

	between := func(first, last string) storage.Positions {
		return storage.Positions{First: e.one(first).Position, Last: e.one(last).Position}
	}
	want := map[string]storage.Positions{"a": between("first", "last"), "": between("keyless", "keyless"), odd: between("odd", "odd")}

	// So many keys need several statements.
	keys := append([]string{"a", "c", "d", "e"}, append(numbered("none", 1200), "", odd)...)
	got := get(e, "UnorderedKeys", func() (map[string]storage.Positions, error) { return e.backend.UnorderedKeys(e.ctx, suite, keys) })
	if !maps.Equal(got, want) {
		e.Errorf("UnorderedKeys returned %#v, want %#v", got, want)
	}
}
