package storetest

import (
	"bytes"
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

func standInChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "a stand-in becomes its message, if that has no claim", run: standInTakesOver[Tx]},
		{name: "a stand-in is deleted, if its message has a claim", run: standInLeaves[Tx]},
		{name: "a stand-in stays while its message is in flight", run: standInWaits[Tx]},
	}
}

func standInID(id string) string { return messageids.Held([]byte(id)) }

// parkStandIn parks a stand-in for a message, and behind it the message "next" of the same key.
func (e *env[Tx]) parkStandIn(id string) {
	h := inOneKey(held(id, yekbar.StateParked, yekbar.ReasonMadeWay))
	h.MessageID = standInID(id)
	h.Fingerprint = nil
	e.parkAll(h, inOneKey(dueAtOnce("next")))
}

func (e *env[Tx]) endStandIn(own yekbar.Claim) error {
	return e.backend.EndStandIn(e.ctx, standInID(own.MessageID), own, own.Conflict)
}

func standInTakesOver[Tx any](e *env[Tx]) {
	e.parkStandIn("m-1")
	e.applyWithResult("m-1", ignoredNote)

	// The second call finds nothing to do.
	for range 2 {
		e.done("EndStandIn", func() error { return e.endStandIn(claim("m-1")) })
	}
	e.wantHeld(2)
	if e.apply(standInID("m-1"), e.adds("stand-in")) {
		e.Errorf("the stand-in has lost its claim")
	}
	e.wantState("m-1", yekbar.StateParked)
	if got := e.one("m-1"); !bytes.Equal(got.Fingerprint, fingerprintOf("m-1")) || string(got.Message.Payload) != "payload of m-1" {
		e.Errorf("the parked message is %+v, want the stand-in's payload and the claim's fingerprint", got)
	}

	e.wantDue(10, time.Hour, "m-1")
	e.applyParked("m-1", "n")
	e.wantCounter("n", 1)
}

func standInLeaves[Tx any](e *env[Tx]) {
	e.parkStandIn("m-1")
	e.parkAll(inOneKey(dueAtOnce("m-1")))

	other := claim("m-1")
	other.Fingerprint = fingerprintOf("another message")
	if err := e.endStandIn(other); !errors.As(err, new(*yekbar.ConflictError)) {
		e.Errorf("EndStandIn of another message with the ID returned %v, want a conflict", err)
	}
	e.wantHeld(3)

	// The message was parked last, and must still be the first of its key.
	e.done("EndStandIn", func() error { return e.endStandIn(claim("m-1")) })
	e.wantHeld(2)
	e.wantDue(10, time.Hour, "m-1")
}

func standInWaits[Tx any](e *env[Tx]) {
	e.needLockWait()
	e.parkStandIn("m-1")
	first := e.startInFlight("m-1", "n")

	own := claim("m-1")
	own.Wait = 50 * time.Millisecond
	e.wantError(e.endStandIn(own), yekbar.ErrInFlight)

	first.release <- nil
	e.await(first.running, "the attempt in flight")
	e.wantHeld(2)

	e.done("EndStandIn", func() error { return e.endStandIn(own) })
	e.wantState("m-1", yekbar.StateApplied)
	e.wantHeld(1)
	e.wantDue(10, time.Hour, "next")
}
