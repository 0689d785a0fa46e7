package storetest

import (
	"bytes"
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func envelopeChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "envelopes are stored unchanged", run: envelopes[Tx]},
		{name: "the claim of a held message has its envelope", run: heldEnvelopes[Tx]},
		{name: "the claim of an ignored message has no envelope, and its successor has its own", run: ignoredEnvelopes[Tx]},
		{name: "a rename keeps envelopes, and compares them", run: renamedEnvelopes[Tx]},
	}
}

func withEnvelope(id string, envelope []byte) yekbar.Claim {
	c := claim(id)
	c.Envelope = envelope
	return c
}

func ofType(messageType string) func(*yekbar.HeldMessage) {
	return func(h *yekbar.HeldMessage) { h.Message.Type = messageType }
}

// wantEnvelope delivers a message of another type, which must find this envelope.
func (e *env[Tx]) wantEnvelope(id string, want []byte) {
	e.Helper()
	got, err := e.settle([]yekbar.Claim{withEnvelope(id, []byte("another"))}, e.adds("unwanted"))
	if err != nil || got[0].Fresh {
		e.Errorf("a delivery of %q returned %s, want a duplicate", id, answer(got, err))
	} else if !bytes.Equal(got[0].Envelope, want) {
		e.Errorf("the claim of %q has the envelope %x, want %x", id, got[0].Envelope, want)
	}
}

func envelopes[Tx any](e *env[Tx]) {
	values := [][]byte{[]byte("usual"), nil, {0, 0, 0xff, ' ', 0}, bytes.Repeat([]byte{0xfe}, 255)}

	// Each value is claimed alone, and in a batch.
	var all, batch []yekbar.Claim
	for i, envelope := range values {
		alone := withEnvelope("alone-"+string(rune('a'+i)), envelope)
		if _, err := e.settle([]yekbar.Claim{alone}, e.adds("n")); err != nil {
			e.Fatalf("Attempt with the envelope %x returned error %v, want none", envelope, err)
		}
		all = append(all, alone)
		batch = append(batch, withEnvelope("batch-"+string(rune('a'+i)), envelope))
	}
	if _, err := e.settle(batch, e.adds("n")); err != nil {
		e.Fatalf("a batch with envelopes returned error %v, want none", err)
	}
	all = append(all, batch...)

	// Each is found alone, and in a batch.
	var ids []string
	for _, c := range all {
		e.wantEnvelope(c.MessageID, c.Envelope)
		ids = append(ids, c.MessageID)
	}
	got, err := e.settle(claimsOf(ids...), e.adds("unwanted"))
	if err != nil {
		e.Fatalf("a batch of duplicates returned error %v, want none", err)
	}
	for i, c := range all {
		if !bytes.Equal(got[i].Envelope, c.Envelope) {
			e.Errorf("in a batch, the claim of %q has the envelope %x, want %x", c.MessageID, got[i].Envelope, c.Envelope)
		}
	}

	if stored, err := e.backend.Claim(e.ctx, suite, all[0].MessageID); err != nil || !bytes.Equal(stored.Envelope, all[0].Envelope) {
		e.Errorf("OperatorStore.Claim returned the envelope %x and error %v, want %x", stored.Envelope, err, all[0].Envelope)
	}
}

func heldEnvelopes[Tx any](e *env[Tx]) {
	want := e.bury("dead", ofType("placed")).Envelope()
	e.wantEnvelope("dead", want)

	// It is parked twice, and then applied.
	parked := e.park("parked", 0, ofType("placed"))
	e.wantHold(parked)
	e.wantEnvelope("parked", want)
	e.applyParked("parked", "n")
	e.wantEnvelope("parked", want)

	e.apply("plans", func(ctx context.Context, tx Tx, _ []int) error {
		_, err := e.plan(ctx, tx, planned("effect", ofType("placed")), longWait)
		return err
	})
	e.wantEnvelope("effect", want)

	e.done("Forget", func() error { return e.backend.Forget(e.ctx, suite, "dead", someone) })
	e.done("Restore", func() error { return e.backend.Restore(e.ctx, suite, "dead", someone) })
	e.wantEnvelope("dead", want)
}

func ignoredEnvelopes[Tx any](e *env[Tx]) {
	for _, id := range []string{"applied", "parked"} {
		ignored := withEnvelope(id, []byte("ignored"))
		_, err := e.settle([]yekbar.Claim{ignored}, func(ctx context.Context, tx Tx, _ []int) error {
			session, err := e.Store.Bind(tx)
			if err != nil {
				return err
			}
			return session.SetResult(ctx, ignored, []byte(ignoredNote))
		})
		if err != nil {
			e.Fatalf("an ignored message returned error %v, want none", err)
		}
		e.wantEnvelope(id, nil)
	}

	wanted := withEnvelope("applied", []byte("wanted"))
	wanted.Replaces = []byte(ignoredNote)
	if got, err := e.settle([]yekbar.Claim{wanted}, e.adds("n")); err != nil || !got[0].Fresh {
		e.Fatalf("a claim with Replaces returned %s, want a fresh claim", answer(got, err))
	}
	e.wantEnvelope("applied", wanted.Envelope)

	h := held("parked", yekbar.StateParked, yekbar.ReasonDelayed)
	ofType("placed")(h)
	e.done("Hold with Unclaimed over the claim of an ignored message", e.holdIf(storage.Unclaimed, h))
	e.wantEnvelope("parked", h.Envelope())
}

func renamedEnvelopes[Tx any](e *env[Tx]) {
	underFormerName := func(id, messageType string) {
		h := held(id, yekbar.StateParked, yekbar.ReasonDelayed)
		h.Consumer = "old"
		ofType(messageType)(h)
		e.wantHold(h)
	}
	want := e.bury("copy", ofType("placed")).Envelope()
	e.bury("conflict", ofType("placed"))
	underFormerName("copy", "placed")
	underFormerName("conflict", "cancelled")
	underFormerName("moved", "placed")

	e.mustRegister(suite, "s", "old")
	for _, id := range []string{"copy", "conflict", "moved"} {
		e.wantEnvelope(id, want)
	}

	var conflicts []string
	for _, h := range e.list(yekbar.HeldFilter{Consumer: suite}) {
		if h.Reason == yekbar.ReasonConflict {
			conflicts = append(conflicts, h.Message.Type)
		}
	}
	if len(conflicts) != 1 || conflicts[0] != "cancelled" {
		e.Errorf("after the rename, the dead conflicts have the types %q; want only \"cancelled\"", conflicts)
	}
}
