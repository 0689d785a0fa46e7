package storetest

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// timer returns a message for SetTimer.
func timer(id string, delay time.Duration, payload string) *yekbar.HeldMessage {
	return &yekbar.HeldMessage{
		Consumer: suite, MessageID: id, State: yekbar.StateParked, Reason: yekbar.ReasonTimer, Delay: delay,
		Message: yekbar.Message{ID: "set of " + payload, OrderingKey: id, Payload: []byte(payload)},
	}
}

// A timerChange is a call of SetTimer or CancelTimer.
type timerChange func(context.Context, storage.Session) error

func setting(h *yekbar.HeldMessage) timerChange {
	return func(ctx context.Context, s storage.Session) error { return s.SetTimer(ctx, h) }
}

func cancelling(id string) timerChange {
	return func(ctx context.Context, s storage.Session) error { return s.CancelTimer(ctx, suite, id) }
}

// changesTimers returns a handler that makes the changes.
func (e *env[Tx]) changesTimers(changes ...timerChange) body[Tx] {
	return func(ctx context.Context, tx Tx, _ []int) error {
		for _, change := range changes {
			if err := e.inSession(tx, func(s storage.Session) error { return change(ctx, s) }); err != nil {
				return err
			}
		}
		return nil
	}
}

// tryTimers makes the changes in a transaction of the store that has no claim of its own.
func (e *env[Tx]) tryTimers(changes ...timerChange) error {
	return e.Store.InTx(e.ctx, func(ctx context.Context, tx Tx) error { return e.changesTimers(changes...)(ctx, tx, nil) })
}

// changeTimers is tryTimers with retry. An error ends the check.
func (e *env[Tx]) changeTimers(changes ...timerChange) {
	e.Helper()
	e.done("a transaction that sets or cancels timers", func() error { return e.tryTimers(changes...) })
}

// startTimers is changeTimers in a goroutine.
func (e *env[Tx]) startTimers(changes ...timerChange) *running {
	return e.start(func() ([]yekbar.Claimed, error) {
		return retry(e.ctx, func() ([]yekbar.Claimed, error) { return nil, e.tryTimers(changes...) })
	})
}

// awaitTimers waits for the end of startTimers.
func (e *env[Tx]) awaitTimers(r *running) {
	e.Helper()
	e.await(r, "a transaction that sets or cancels a timer")
	if r.err != nil {
		e.Fatalf("a transaction that sets or cancels a timer returned error %v, want none", r.err)
	}
}

// whileChangingTimers makes a change in a caller's own transaction, and calls fn before its end.
func (e *env[Tx]) whileChangingTimers(change timerChange, commit bool, fn func()) {
	e.Helper()
	e.inUsers(commit, func(tx Tx, _ yekbar.Session) {
		if err := e.changesTimers(change)(e.ctx, tx, nil); err != nil {
			e.Fatalf("a change of a timer in a caller's own transaction returned error %v, want none", err)
		}
		fn()
	})
}

// leaseTimer sets a timer that is due, and takes it. It returns the claim with which a worker fires it.
func (e *env[Tx]) leaseTimer(id string) (*yekbar.HeldMessage, yekbar.Claim) {
	e.Helper()
	e.changeTimers(setting(timer(id, 0, "leased")))
	h := e.takeOne()
	return h, firingClaim(h)
}

func firingClaim(h *yekbar.HeldMessage) yekbar.Claim {
	return yekbar.Claim{Consumer: suite, MessageID: h.MessageID, FromParked: true, Version: h.Version + storage.HoldVersion(h), Wait: longWait}
}

// fire applies a timer, which must be fresh.
func (e *env[Tx]) fire(c yekbar.Claim, fn body[Tx]) {
	e.Helper()
	if got, err := e.settle([]yekbar.Claim{c}, fn); err != nil || !got[0].Fresh {
		e.Fatalf("Attempt for the timer %q returned %s, want a fresh claim", c.MessageID, answer(got, err))
	}
}

// wantTimer checks that a timer is stored whole, and waits for its delay.
func (e *env[Tx]) wantTimer(want *yekbar.HeldMessage) {
	e.Helper()
	got := e.one(want.MessageID)
	e.wantWhole(got, want)

	now := get(e, "MinuteClock", func() (time.Time, error) { return e.backend.MinuteClock(e.ctx) })
	if left := got.Due.Sub(now); left > want.Delay+time.Second || left < want.Delay-patience {
		e.Errorf("the timer %q is due in %v, want %v", want.MessageID, left, want.Delay)
	}
	if got.At.Sub(got.Due).Abs() > time.Second {
		e.Errorf("the timer %q has At %v, want its due time %v", want.MessageID, got.At, got.Due)
	}
}

// wantRows compares the numbers of claims and of held messages.
func (e *env[Tx]) wantRows(claims, held int) {
	e.Helper()
	e.wantClaims(claims)
	e.wantHeld(held)
}
