package storetest

import (
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func versionChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "Hold with Unclaimed stores only a message that has no claim", run: holdUnclaimed[Tx], single: true},
		{name: "Hold with a version replaces only that version", run: holdVersion[Tx], single: true},
		{name: "a parked message is applied only in the version that was read", run: applyVersion[Tx], single: true},
		{name: "a person changes only the version that was read", run: changeVersion[Tx], single: true},
		{name: "effects: a call begins only for the version that was read", run: callVersion[Tx], single: true},
	}
}

// holdIf returns a call of Hold for a message that must be in version v.
func (e *env[Tx]) holdIf(v yekbar.Version, h *yekbar.HeldMessage) func() error {
	return func() error {
		held, err := e.backend.Hold(e.ctx, h, v)
		if err == nil && !held {
			e.Errorf("Hold of message %q in version %q returned false and no error, want true or ErrChanged", h.MessageID, v)
		}
		return err
	}
}

// replaced parks a message and takes it. Then a plain Hold, as an earlier release calls it,
// changes only its payload. It returns the message as it was taken, and as it is now.
func (e *env[Tx]) replaced(id string) (old, now *yekbar.HeldMessage) {
	e.Helper()
	e.park(id, 0)
	old = e.takeOne()
	e.park(id, 0, func(h *yekbar.HeldMessage) { h.Message.Payload = []byte("corrected") })
	now = e.takeOne()
	if old.Version == "" || now.Version == old.Version {
		e.Fatalf("TakeDue returned the versions %q and %q for two payloads, want two that differ: see HeldMessage.ContentVersion", old.Version, now.Version)
	}
	return old, now
}

func holdUnclaimed[Tx any](e *env[Tx]) {
	e.done("Hold of a new message", e.holdIf(storage.Unclaimed, held("parked", yekbar.StateParked, yekbar.ReasonDelayed)))
	e.bury("dead")
	e.apply("applied", e.adds("n"))
	for _, state := range []yekbar.State{yekbar.StateParked, yekbar.StateDead, yekbar.StateApplied} {
		other := held(string(state), yekbar.StateDead, yekbar.ReasonCrash)
		other.Fingerprint = fingerprintOf("another payload")
		e.refused("Hold with Unclaimed of a message that is "+string(state), yekbar.ErrChanged, e.holdIf(storage.Unclaimed, other))
		e.wantState(string(state), state)
	}
}

func holdVersion[Tx any](e *env[Tx]) {
	old, now := e.replaced("m-1")
	dead := held("m-1", yekbar.StateDead, yekbar.ReasonAttempts)
	e.refused("Hold over a version that was replaced", yekbar.ErrChanged, e.holdIf(old.Version, dead))
	e.wantState("m-1", yekbar.StateParked)
	e.refused("Hold with a version, of a message without a claim", yekbar.ErrChanged, e.holdIf(now.Version, held("m-2", yekbar.StateDead, yekbar.ReasonAttempts)))
	e.wantClaims(1)
	e.done("Hold over the version that was read", e.holdIf(now.Version, dead))
	e.wantState("m-1", yekbar.StateDead)
	e.refused("the same Hold again", yekbar.ErrChanged, e.holdIf(now.Version, dead))
	parked := held("m-1", yekbar.StateParked, yekbar.ReasonDelayed)
	e.done("Hold over the dead version that was read", e.holdIf(e.one("m-1").Version, parked))
	e.wantState("m-1", yekbar.StateParked)
	again := e.one("m-1")
	e.wantWhole(again, parked)
	if again.Position != old.Position {
		e.Errorf("Hold moved the message from position %d to %d, want it to stay", old.Position, again.Position)
	}
	e.done("Discard", func() error { return e.backend.Discard(e.ctx, suite, "m-1", storage.AnyVersion, someone) })
	e.refused("Hold of a message that was discarded", yekbar.ErrChanged, e.holdIf(again.Version, parked))
	e.wantHeld(0)
}

func applyVersion[Tx any](e *env[Tx]) {
	old, now := e.replaced("m-1")
	apply := func(v yekbar.Version) func() error {
		return func() error {
			c := parkedClaim("m-1")
			c.Version = v
			_, err := e.Store.Attempt(e.ctx, []yekbar.Claim{c}, e.adds("n"))
			return err
		}
	}
	e.refused("Attempt for a version that was replaced", yekbar.ErrChanged, apply(old.Version))
	e.wantCounter("n", 0)
	e.wantHeld(1)
	e.done("Attempt for the version that was read", apply(now.Version))
	e.wantCounter("n", 1)
	e.wantHeld(0)
}

func changeVersion[Tx any](e *env[Tx]) {
	s := e.backend
	e.bury("m-1")
	seen := e.one("m-1").Version
	e.done("Replay", func() error { return s.Replay(e.ctx, suite, "m-1", seen, []byte("corrected"), someone) })
	changes := map[string]func(yekbar.Version) error{
		"MakeDue": func(v yekbar.Version) error { return s.MakeDue(e.ctx, suite, "m-1", v, someone) },
		"Discard": func(v yekbar.Version) error { return s.Discard(e.ctx, suite, "m-1", v, someone) },
	}
	for name, change := range changes {
		e.refused(name+" of a message that a colleague has replayed", yekbar.ErrChanged, func() error { return change(seen) })
	}
	// Neither a lease nor MakeDue changes the version, and TakeDue and Held return the same.
	taken := e.takeOne().Version
	e.done("MakeDue", func() error { return changes["MakeDue"](e.one("m-1").Version) })
	e.done("Discard", func() error { return changes["Discard"](taken) })

	// Each method passes the version on by itself, so each can forget it.
	e.bury("m-2")
	for name, change := range map[string]func() error{
		"Replay":       func() error { return s.Replay(e.ctx, suite, "m-2", seen, nil, someone) },
		"ReplayAnyway": func() error { return s.ReplayAnyway(e.ctx, suite, "m-2", seen, nil, someone) },
		"EffectDone":   func() error { return s.EffectDone(e.ctx, suite, "m-2", seen, nil, someone) },
		"RepeatEffect": func() error { return s.RepeatEffect(e.ctx, suite, "m-2", seen, "", someone) },
	} {
		e.refused(name+" of another version", yekbar.ErrChanged, change)
	}
}

func callVersion[Tx any](e *env[Tx]) {
	s := e.backend
	old, now := e.replaced("e-1")
	begin := func(v yekbar.Version) func() error {
		return func() error {
			_, _, err := s.BeginCall(e.ctx, suite, "e-1", v, time.Hour)
			return err
		}
	}
	e.refused("BeginCall for a version that was replaced", yekbar.ErrChanged, begin(old.Version))
	e.wantRecords()
	e.done("BeginCall for the version that was read", begin(now.Version))
	e.wantRecords("e-1")

	// A store may check an effect that was never tried in another way.
	untried := func(h *yekbar.HeldMessage) { h.Reason, h.Attempts, h.Errors = yekbar.ReasonPlanned, 0, nil }
	e.park("e-1", 0, untried)
	for what, change := range map[string]func(*yekbar.HeldMessage){
		"payload":  func(h *yekbar.HeldMessage) { h.Message.Payload = []byte("corrected") },
		"errors":   func(h *yekbar.HeldMessage) { h.Errors = []string{"failed"} },
		"attempts": func(h *yekbar.HeldMessage) { h.Attempts = 1 },
		"reason":   func(h *yekbar.HeldMessage) { h.Reason = yekbar.ReasonReplayed },
	} {
		old = e.takeOne()
		e.park("e-1", 0, untried, change)
		e.refused("BeginCall for a planned effect with a change of its "+what, yekbar.ErrChanged, begin(old.Version))
		e.park("e-1", 0, untried)
	}
	e.done("BeginCall for the planned effect that was read", begin(e.takeOne().Version))
}
