package storetest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func operatorChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "Replay makes a dead message due again", run: replays[Tx], single: true},
		{name: "Replay with a new payload keeps the old one in the audit log", run: replaysPayload[Tx]},
		{name: "MakeDue makes a parked message due", run: makesDue[Tx]},
		{name: "Discard deletes a held message and keeps its claim", run: discards[Tx], single: true},
		{name: "Forget deletes a claim, so that the message is applied again", run: forgets[Tx], single: true},
		{name: "an operator's change waits for an attempt in flight", run: operatorInFlight[Tx]},
		{name: "SetPaused pauses and resumes one consumer", run: pauses[Tx]},
		{name: "Consumers counts each consumer's held messages", run: statuses[Tx]},
		{name: "an operator's change needs a name and a reason", run: actors[Tx]},
	}
}

func replays[Tx any](e *env[Tx]) {
	s := e.backend
	replay := func(id string) error { return s.Replay(e.ctx, suite, id, storage.AnyVersion, nil, someone) }
	e.refused("Replay of a message that was never held", yekbar.ErrNotHeld, func() error { return replay("m-1") })
	want := e.bury("m-1", func(h *yekbar.HeldMessage) {
		h.Message.Header = yekbar.Header{{Name: "b", Value: []byte("1")}, {Name: "a", Value: []byte("2")}}
	})
	before := e.one("m-1")
	e.bury("others", func(h *yekbar.HeldMessage) { h.Consumer, h.MessageID = "other", "m-1" })
	e.park("parked", time.Hour)
	e.refused("Replay of a parked message", yekbar.ErrNotHeld, func() error { return replay("parked") })

	e.done("Replay", func() error { return replay("m-1") })
	want.State = yekbar.StateParked
	want.Reason = yekbar.ReasonReplayed
	want.Attempts = 0
	want.Errors = nil
	after := e.one("m-1")
	e.wantWhole(after, want)
	if after.Position != before.Position {
		e.Errorf("Replay changed the message's position from %d to %d, want it unchanged", before.Position, after.Position)
	}
	e.wantState("m-1", yekbar.StateParked)
	e.refused("the second Replay", yekbar.ErrNotHeld, func() error { return replay("m-1") })
	e.wantDue(10, time.Hour, "m-1") // the other consumer's message with this ID is still dead
	e.applyParked("m-1", "n")
	e.refused("Replay of an applied message", yekbar.ErrNotHeld, func() error { return replay("m-1") })
	e.wantState("m-1", yekbar.StateApplied)
	e.wantCounter("n", 1)
	e.wantHeld(2)
	e.wantActions("replay m-1")
}

func replaysPayload[Tx any](e *env[Tx]) {
	s := e.backend
	for i, payload := range [][]byte{[]byte("corrected \x00\xff"), {}} {
		want := e.bury(fmt.Sprintf("m-%d", i+1))
		id := want.MessageID
		e.done("Replay", func() error { return s.Replay(e.ctx, suite, id, storage.AnyVersion, payload, someone) })
		want.State = yekbar.StateParked
		want.Reason = yekbar.ReasonReplayed
		want.Attempts = 0
		want.Errors = nil
		want.Message.Payload = payload
		e.wantWhole(e.one(id), want)
		e.wantState(id, yekbar.StateParked) // the fingerprint is still the original's: a late copy is a duplicate
	}
	e.bury("m-3")
	e.done("Replay", func() error { return s.Replay(e.ctx, suite, "m-3", storage.AnyVersion, nil, someone) })
	same := e.bury("m-4").Message.Payload
	e.done("Replay", func() error { return s.Replay(e.ctx, suite, "m-4", storage.AnyVersion, same, someone) })

	var got []string
	for _, a := range slices.Backward(e.audit(yekbar.AuditFilter{})) {
		got = append(got, a.Action+" "+a.MessageID+": "+string(a.Detail))
	}
	want := []string{
		"correct m-1: corrected \x00\xff", "replay m-1: payload of m-1",
		"correct m-2: ", "replay m-2: payload of m-2",
		"replay m-3: ", "replay m-4: ",
	}
	if !slices.Equal(got, want) {
		e.Errorf("the audit log has the entries and details %q, want %q", got, want)
	}
}

func makesDue[Tx any](e *env[Tx]) {
	s := e.backend
	due := func(id string) error { return s.MakeDue(e.ctx, suite, id, storage.AnyVersion, someone) }
	e.park("m-1", time.Hour)
	e.park("m-2", time.Hour)
	e.bury("dead")
	e.done("MakeDue", func() error { return due("m-1") })
	e.wantDue(10, time.Hour, "m-1")
	e.done("MakeDue of a leased message", func() error { return due("m-1") })
	e.wantDue(10, time.Hour, "m-1")
	e.refused("MakeDue of a dead message", yekbar.ErrNotHeld, func() error { return due("dead") })
	e.applyParked("m-1", "n")
	e.refused("MakeDue of an applied message", yekbar.ErrNotHeld, func() error { return due("m-1") })
	e.wantActions("due m-1", "due m-1")
}

func discards[Tx any](e *env[Tx]) {
	s := e.backend
	discard := func(id string) error { return s.Discard(e.ctx, suite, id, storage.AnyVersion, someone) }
	e.refused("Discard of a message that was never held", yekbar.ErrNotHeld, func() error { return discard("k-1") })
	e.bury("k-1", ofKey("k"))
	e.park("k-2", 0, ofKey("k"))
	e.park("k-3", 0, ofKey("k"))
	e.wantDue(10, time.Hour)
	e.done("Discard", func() error { return discard("k-1") })
	e.wantState("k-1", yekbar.StateDead)
	e.wantHeld(2)
	e.wantDue(10, time.Hour, "k-2") // the later messages of the key are free
	e.done("Discard", func() error { return discard("k-2") })
	e.wantState("k-2", yekbar.StateDead)
	e.wantDue(10, time.Hour, "k-3")
	for _, id := range []string{"k-1", "k-2"} {
		e.refused("the second Discard", yekbar.ErrNotHeld, func() error { return discard(id) })
		e.wantHold(held(id, yekbar.StateDead, yekbar.ReasonAttempts)) // of a late copy
	}
	e.wantHeld(1)
	if got, err := e.tryParked("k-2", "n"); err != nil || got.Fresh || got.State != yekbar.StateDead {
		e.Errorf("Attempt for a parked message that was discarded during its lease returned %s, want a duplicate in state %q", answer([]yekbar.Claimed{got}, err), yekbar.StateDead)
	}
	e.applyParked("k-3", "n")
	e.refused("Discard of an applied message", yekbar.ErrNotHeld, func() error { return discard("k-3") })
	e.wantCounter("n", 1)
	e.wantClaims(3)
	e.wantActions("discard k-1", "discard k-2")
}

func forgets[Tx any](e *env[Tx]) {
	s := e.backend
	forget := func(id string) error { return s.Forget(e.ctx, suite, id, someone) }
	e.refused("Forget of a message without a claim", yekbar.ErrNoClaim, func() error { return forget("m-1") })
	e.applyWithResult("m-1", "result")
	e.applyWithResult("m-2", "result")
	got := get(e, "Claim", func() (yekbar.Claimed, error) { return s.Claim(e.ctx, suite, "m-1") })
	if got.Fresh || got.State != yekbar.StateApplied || string(got.Result) != "result" || string(got.Fingerprint) != string(fingerprintOf("m-1")) || got.At.IsZero() {
		e.Errorf("OperatorStore.Claim returned %s, want a duplicate in state %q with the stored result, fingerprint and time", outcome(got), yekbar.StateApplied)
	}
	e.done("Forget", func() error { return forget("m-1") })
	e.refused("OperatorStore.Claim after Forget", yekbar.ErrNoClaim, func() error {
		_, err := s.Claim(e.ctx, suite, "m-1")
		return err
	})
	e.refused("the second Forget", yekbar.ErrNoClaim, func() error { return forget("m-1") })
	e.wantClaims(1)
	e.wantAppliedAgain("m-1")
	e.wantResult("m-2", "result")

	e.bury("m-3")
	e.fail("m-3", "one")
	e.done("Forget of a held message", func() error { return forget("m-3") })
	e.wantHeld(0)
	e.wantAttempts("a failure after Forget", e.fail("m-3", "two"), 1, 0, false, "two")
	e.wantAppliedAgain("m-3")
}

// wantAppliedAgain checks that the next delivery is applied, and that no old
// result is left.
func (e *env[Tx]) wantAppliedAgain(id string) {
	e.Helper()
	if !e.apply(id, e.adds("again")) {
		e.Errorf("the next delivery of %q is a duplicate, want it applied: no claim should be left", id)
	}
	e.wantResult(id, "")
}

// wantResult delivers an applied message. It must be a duplicate with this
// result; "" means none.
func (e *env[Tx]) wantResult(id, want string) {
	e.Helper()
	got, err := e.settle(claimsOf(id), e.adds("unwanted"))
	if err != nil || got[0].Fresh || string(got[0].Result) != want {
		e.Errorf("a delivery of %q returned %s, want a duplicate with the result %q", id, answer(got, err), want)
	}
	e.wantCounter("unwanted", 0)
}

func operatorInFlight[Tx any](e *env[Tx]) {
	e.needLockWait()
	s := e.backend
	for _, action := range []struct {
		name   string
		act    func(id string) error
		missed error // of an action that finds the message applied
	}{
		{"discard", func(id string) error { return s.Discard(e.ctx, suite, id, storage.AnyVersion, someone) }, yekbar.ErrNotHeld},
		{"forget", func(id string) error { return s.Forget(e.ctx, suite, id, someone) }, nil},
	} {
		for _, commit := range []bool{true, false} {
			id := fmt.Sprintf("%s-%v", action.name, commit)
			e.park(id, time.Hour)
			first := e.startClaimInFlight(parkedClaim(id), id)
			acting := e.start(func() ([]yekbar.Claimed, error) {
				_, err := retry(e.ctx, func() (struct{}, error) { return struct{}{}, action.act(id) })
				return nil, err
			})
			e.blocked(acting)
			want := error(nil)
			if commit {
				first.release <- nil
				want = action.missed
			} else {
				first.release <- errBusiness
			}
			e.await(first.running, "the attempt in flight")
			if commit && first.err != nil {
				e.Errorf("the attempt in flight during a %s returned error %v, want none", action.name, first.err)
			}
			e.await(acting, action.name)
			if !errors.Is(acting.err, want) {
				e.Errorf("a %s that waited for an attempt in flight (which committed: %v) returned error %v, want %v", action.name, commit, acting.err, want)
			}
			e.wantCounter(id, map[bool]int{true: 1}[commit])
			if got, err := e.tryParked(id, id); err != nil || got.Fresh {
				e.Errorf("Attempt for a parked message after a %s returned %s, want one that is not fresh", action.name, answer([]yekbar.Claimed{got}, err))
			}
		}
	}
	e.wantHeld(0)
}

func pauses[Tx any](e *env[Tx]) {
	s := e.backend
	paused := func(consumer string, want bool, who yekbar.Actor) {
		e.Helper()
		e.done("Paused", func() error {
			by, got, err := s.Paused(e.ctx, consumer)
			if err == nil && (got != want || by != who) {
				e.Errorf("Paused(%q) returned %v, by %+v; want %v, by %+v", consumer, got, by, want, who)
			}
			return err
		})
	}
	other := yekbar.Actor{Name: "another", Reason: "really \x00\xff"}
	paused(suite, false, yekbar.Actor{})
	for _, by := range []yekbar.Actor{someone, other} {
		e.done("SetPaused", func() error { return s.SetPaused(e.ctx, suite, true, by) })
		paused(suite, true, by)
	}
	paused("other", false, yekbar.Actor{})
	st := e.status(suite)
	if !st.Paused || st.PausedBy != other || st.PausedAt.IsZero() {
		e.Errorf("the status of a paused consumer is %+v, want Paused, PausedBy %+v and a time", st, other)
	}
	e.done("SetPaused", func() error { return s.SetPaused(e.ctx, suite, false, someone) })
	paused(suite, false, yekbar.Actor{})
	if st := e.status(suite); st.Paused || st.PausedBy != (yekbar.Actor{}) || !st.PausedAt.IsZero() {
		e.Errorf("the status of a resumed consumer is %+v, want neither Paused nor a name and a time", st)
	}
	e.wantActions("pause ", "pause ", "resume ")
}

// status returns what Consumers says about a consumer, or the zero value.
func (e *env[Tx]) status(consumer string) yekbar.ConsumerStatus {
	e.Helper()
	s := e.backend
	all := get(e, "Consumers", func() ([]yekbar.ConsumerStatus, error) { return s.Consumers(e.ctx) })
	if !slices.IsSortedFunc(all, func(a, b yekbar.ConsumerStatus) int { return cmp.Compare(a.Name, b.Name) }) {
		e.Errorf("Consumers returned %+v, want them sorted by name", all)
	}
	var found yekbar.ConsumerStatus
	for _, st := range all {
		if st.Name == consumer {
			found = st
		}
	}
	n := get(e, "CountHeld", func() (yekbar.ConsumerStatus, error) { return e.backend.CountHeld(e.ctx, consumer) })
	if n.Name != consumer || n.Parked != found.Parked || n.Dead != found.Dead || !maps.Equal(n.Reasons, found.Reasons) || !n.OldestParked.Equal(found.OldestParked) {
		e.Errorf("CountHeld returned %+v and Consumers %+v, want the same numbers", n, found)
	}
	return found
}

func statuses[Tx any](e *env[Tx]) {
	s := e.backend
	if got := get(e, "Consumers", func() ([]yekbar.ConsumerStatus, error) { return s.Consumers(e.ctx) }); len(got) != 0 {
		e.Errorf("Consumers of an empty database returned %+v, want none", got)
	}
	e.apply("m-1", e.adds("n"))
	e.bury("m-2")
	e.bury("m-3", func(h *yekbar.HeldMessage) { h.Reason = yekbar.ReasonCrash })
	e.park("m-4", time.Hour)
	e.later(time.Hour)
	e.park("m-5", time.Hour)
	e.bury("m-6", func(h *yekbar.HeldMessage) { h.Consumer = "held" })
	e.done("SetPaused", func() error { return s.SetPaused(e.ctx, "waiting", true, someone) })
	st := e.status(suite)
	want := map[string]int64{yekbar.ReasonPermanent: 1, yekbar.ReasonCrash: 1, yekbar.ReasonDelayed: 2}
	if st.Parked != 2 || st.Dead != 2 || fmt.Sprint(st.Reasons) != fmt.Sprint(want) {
		e.Errorf("the consumer's status is %+v, want 2 parked and 2 dead messages, by reason %v", st, want)
	}
	if at := e.one("m-4").At; !st.OldestParked.Equal(at) {
		e.Errorf("OldestParked is %v, want %v", st.OldestParked, at)
	}
	at := get(e, "Claim", func() (yekbar.Claimed, error) { return s.Claim(e.ctx, suite, "m-1") }).At
	for consumer, at := range map[string]time.Time{suite: at, "held": {}} {
		if last := get(e, "LastApplied", func() (time.Time, error) { return s.LastApplied(e.ctx, consumer) }); !last.Equal(at) {
			e.Errorf("LastApplied(%q) returned %v, want %v", consumer, last, at)
		}
	}
	if st := e.status("held"); st.Dead != 1 || st.Parked != 0 || !st.OldestParked.IsZero() {
		e.Errorf("the status of a consumer with one dead message is %+v, want 1 dead, 0 parked and no OldestParked", st)
	}
	if st := e.status("waiting"); st.Name != "waiting" || !st.Paused || st.Dead+st.Parked != 0 {
		e.Errorf("the status of a consumer that was paused before its first message is %+v, want its name, Paused and no held messages", st)
	}
}

func actors[Tx any](e *env[Tx]) {
	s := e.backend
	e.bury("dead")
	e.park("parked", time.Hour)
	for _, by := range []yekbar.Actor{{}, {Name: "someone"}, {Reason: "because"}, {Name: " ", Reason: "because"}, {Name: "someone", Reason: "\t\n"}} {
		acts := map[string]func() error{
			"Replay":              func() error { return s.Replay(e.ctx, suite, "dead", storage.AnyVersion, []byte("new"), by) },
			"MakeDue":             func() error { return s.MakeDue(e.ctx, suite, "parked", storage.AnyVersion, by) },
			"Discard":             func() error { return s.Discard(e.ctx, suite, "dead", storage.AnyVersion, by) },
			"Forget":              func() error { return s.Forget(e.ctx, suite, "dead", by) },
			"pause":               func() error { return s.SetPaused(e.ctx, suite, true, by) },
			"resume":              func() error { return s.SetPaused(e.ctx, suite, false, by) },
			"ConfirmSubscription": func() error { return s.ConfirmSubscription(e.ctx, suite, "s", by) },
		}
		maps.Copy(acts, e.effectActions("dead", by))
		for name, act := range acts {
			if act() == nil {
				e.Errorf("%s by %+v returned no error, want one: a name and a reason are required", name, by)
			}
		}
	}
	e.wantState("dead", yekbar.StateDead)
	e.wantState("parked", yekbar.StateParked)
	e.wantHeld(2)
	e.wantDue(10, time.Hour)
	e.wantActions()
	if e.status(suite).Paused {
		e.Error("a SetPaused that was refused has paused the consumer")
	}
}
