package storetest

import (
	"bytes"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
)

func parkAllChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "ParkAll parks the messages without a claim, and leaves the others", run: parkAllNew[Tx], single: true},
		{name: "ParkAll stores any content", run: parkAllContent[Tx]},
		{name: "ParkAll keeps the order of a key", run: parkAllInOrder[Tx]},
		{name: "ParkAll parks nothing if an ordered message meets an ignored one", run: parkAllOverIgnored[Tx]},
		{name: "ParkAll parks nothing while a copy is in flight", run: parkAllInFlight[Tx]},
	}
}

// dueAtOnce returns a parked message that needn't wait.
func dueAtOnce(id string) *yekbar.HeldMessage {
	h := held(id, yekbar.StateParked, yekbar.ReasonNearLimit)
	h.Delay = 0
	return h
}

func inOneKey(h *yekbar.HeldMessage) *yekbar.HeldMessage {
	h.Message.OrderingKey = "key"
	h.Ordered = true
	return h
}

func (e *env[Tx]) parkAll(messages ...*yekbar.HeldMessage) []yekbar.Claimed {
	e.Helper()
	s := e.backend
	return get(e, "ParkAll", func() ([]yekbar.Claimed, error) { return s.ParkAll(e.ctx, messages, time.Minute) })
}

func parkAllNew[Tx any](e *env[Tx]) {
	e.apply("c-applied", e.adds("n"))
	dead := e.bury("a-dead")
	e.fail("b-new", "an error")

	got := e.parkAll(dueAtOnce("d-new"), dueAtOnce("c-applied"), dueAtOnce("b-new"), dueAtOnce("a-dead"))
	rightAnswers := got[0].Fresh && got[2].Fresh &&
		!got[1].Fresh && got[1].State == yekbar.StateApplied &&
		!got[3].Fresh && got[3].State == yekbar.StateDead && bytes.Equal(got[3].Fingerprint, dead.Fingerprint)
	if !rightAnswers {
		e.Errorf("ParkAll returned %+v, want the answers fresh, applied, fresh and dead", got)
	}

	e.wantHeld(3)
	e.wantState("c-applied", yekbar.StateApplied)
	e.wantState("a-dead", yekbar.StateDead)
	e.wantState("b-new", yekbar.StateParked)
	e.wantAttempts("after ParkAll", e.fail("b-new", "a later error"), 1, 0, false, "a later error")
	e.applyParked("d-new", "n")
	e.wantCounter("n", 2)
}

func parkAllContent[Tx any](e *env[Tx]) {
	all := heldContents()
	for _, h := range all {
		h.State = yekbar.StateParked
		h.Reason = yekbar.ReasonNearLimit
		h.Delay = 0
	}

	e.parkAll(all...)
	for _, h := range all {
		e.wantWhole(e.one(h.MessageID), h)
		e.wantEnvelope(h.MessageID, h.Envelope())
	}
}

func parkAllInOrder[Tx any](e *env[Tx]) {
	// The IDs fall, and there are more rows than one statement may have.
	var line []*yekbar.HeldMessage
	for n := 199; n > 130; n-- {
		line = append(line, inOneKey(dueAtOnce(fmt.Sprint("m-", n))))
	}
	e.parkAll(line...)

	for i := 1; i < len(line); i++ {
		if e.one(line[i].MessageID).Position <= e.one(line[i-1].MessageID).Position {
			e.Fatalf("%s is parked before %s, want the order of the call", line[i].MessageID, line[i-1].MessageID)
		}
	}
	e.wantDue(10, time.Hour, "m-199")
}

func parkAllOverIgnored[Tx any](e *env[Tx]) {
	s := e.backend
	e.applyWithResult("m-1", ignoredNote)

	e.refused("ParkAll of an ordered message with the ID of an ignored one", yekbar.ErrChanged, func() error {
		_, err := s.ParkAll(e.ctx, []*yekbar.HeldMessage{inOneKey(dueAtOnce("m-1")), inOneKey(dueAtOnce("m-2"))}, time.Minute)
		return err
	})
	e.wantClaims(1)
	e.wantHeld(0)

	got := e.parkAll(dueAtOnce("m-1"), dueAtOnce("m-2"))
	if string(got[0].Result) != ignoredNote || !got[1].Fresh {
		e.Errorf("without an order, ParkAll returned %+v, want the ignored message's claim and a fresh one", got)
	}
}

func parkAllInFlight[Tx any](e *env[Tx]) {
	s := e.backend
	e.needLockWait()
	first := e.startInFlight("m-2", "n")

	_, err := s.ParkAll(e.ctx, []*yekbar.HeldMessage{dueAtOnce("m-1"), dueAtOnce("m-2")}, 50*time.Millisecond)
	e.wantError(err, yekbar.ErrInFlight)

	first.release <- errBusiness
	e.await(first.running, "the attempt in flight")
	e.wantClaims(0)
	e.wantHeld(0)
}
