package storetest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func effectChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "effects: an effect is planned if, and only if, the transaction commits", run: effectCommits[Tx], single: true},
		{name: "effects: the second plan of an ID returns the stored claim and changes nothing", run: effectPlannedAgain[Tx], single: true},
		{name: "effects: of two transactions that plan the same ID, one waits", run: effectInFlight[Tx]},
		{name: "effects: ordered effects keep the order of the calls and of the commits", run: effectOrdered[Tx]},
		{name: "effects: the record of an effect's calls is deleted if, and only if, the transaction commits", run: effectEnds[Tx], single: true},
	}
}

// planned returns an effect to plan. It is due at once.
func planned(id string, change ...func(*yekbar.HeldMessage)) *yekbar.HeldMessage {
	h := held(id, yekbar.StateParked, yekbar.ReasonPlanned)
	h.Delay = 0
	h.Attempts = 0
	h.Errors = nil
	for _, c := range change {
		c(h)
	}
	return h
}

// inSession calls fn with the session of an open transaction.
func (e *env[Tx]) inSession(tx Tx, fn func(s storage.Session) error) error {
	session, err := storage.Bind(e.Store, tx)
	if err != nil {
		return err
	}
	return fn(session)
}

// plan calls PlanEffect in an open transaction.
func (e *env[Tx]) plan(ctx context.Context, tx Tx, h *yekbar.HeldMessage, wait time.Duration) (got yekbar.Claimed, err error) {
	err = e.inSession(tx, func(s storage.Session) error {
		got, err = s.PlanEffect(ctx, h, wait)
		return err
	})
	return got, err
}

// plans returns a handler that plans new effects.
func (e *env[Tx]) plans(hs ...*yekbar.HeldMessage) body[Tx] {
	return func(ctx context.Context, tx Tx, _ []int) error {
		for _, h := range hs {
			got, err := e.plan(ctx, tx, h, longWait)
			if err != nil {
				return err
			}
			if !got.Fresh {
				e.Errorf("PlanEffect of the new effect %q returned %s, want a fresh claim", h.MessageID, outcome(got))
			}
		}
		return nil
	}
}

// mustPlan plans new effects in a transaction that applies the message by.
func (e *env[Tx]) mustPlan(by string, hs ...*yekbar.HeldMessage) {
	e.Helper()
	e.apply(by, e.plans(hs...))
}

func effectCommits[Tx any](e *env[Tx]) {
	whole := planned("e-1", ofKey("k \x00"), func(h *yekbar.HeldMessage) {
		h.Message.Source, h.Message.Type, h.Message.Subject, h.Message.Time = "/shop", "charge", "17", time.Unix(1_700_000_000, 123_456_789)
		h.Message.Payload = []byte("\x00 \xff")
		h.Message.Header = yekbar.Header{{Name: "Idempotency-Key", Value: []byte("key")}, {Name: "a", Value: []byte("\xff")}, {Name: "a", Value: nil}}
	})
	_, err := e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, fresh []int) error {
		return errors.Join(e.plans(whole)(ctx, tx, fresh), errBusiness)
	})
	e.wantError(err, errBusiness)
	e.wantClaims(0)
	e.wantHeld(0)
	e.mustPlan("m-1", whole, planned("in-60", func(h *yekbar.HeldMessage) { h.Delay = time.Hour }))
	e.wantClaims(3)
	e.wantWhole(e.takeOne(), whole)
	e.wantState("e-1", yekbar.StateParked)
	e.later(61 * time.Minute)
	e.wantDue(10, 10*time.Hour, "in-60")

	for _, commit := range []bool{false, true} {
		e.inUsers(commit, func(tx Tx, _ yekbar.Session) {
			if err := e.plans(planned("e-2"))(e.ctx, tx, nil); err != nil {
				e.Fatalf("PlanEffect in a caller's own transaction returned error %v, want none", err)
			}
		})
		if !commit {
			e.wantDue(10, time.Hour)
		}
	}
	e.wantDue(10, time.Hour, "e-2")
	e.apply("m-2", func(ctx context.Context, tx Tx, fresh []int) error {
		for _, result := range []error{errBusiness, nil} {
			err := e.Savepoint(ctx, tx, func(ctx context.Context, tx Tx) error {
				return errors.Join(e.plans(planned("e-3"))(ctx, tx, fresh), result)
			})
			if !errors.Is(err, result) {
				return err
			}
		}
		err := e.Savepoint(ctx, tx, func(ctx context.Context, tx Tx) error {
			return errors.Join(e.plans(planned("undone"))(ctx, tx, fresh), errBusiness)
		})
		if !errors.Is(err, errBusiness) {
			return err
		}
		return nil
	})
	e.wantDue(10, time.Hour, "e-3")
	e.wantClaims(6)
}

func effectPlannedAgain[Tx any](e *env[Tx]) {
	first := planned("e-1")
	again := func(state yekbar.State) body[Tx] {
		return func(ctx context.Context, tx Tx, fresh []int) error {
			other := planned("e-1", func(h *yekbar.HeldMessage) {
				h.Message.Payload, h.Fingerprint = []byte("another"), fingerprintOf("another")
			})
			got, err := e.plan(ctx, tx, other, longWait)
			if err != nil {
				return err
			}
			if got.Fresh || got.State != state || string(got.Fingerprint) != string(first.Fingerprint) || got.At.IsZero() {
				e.Errorf("the second PlanEffect, with another payload, returned %s; want a duplicate in state %q with the fingerprint %x", outcome(got), state, first.Fingerprint)
			}
			return e.adds("n")(ctx, tx, fresh)
		}
	}
	e.apply("m-1", func(ctx context.Context, tx Tx, fresh []int) error {
		if err := e.plans(first)(ctx, tx, fresh); err != nil {
			return err
		}
		return again(yekbar.StateParked)(ctx, tx, fresh)
	})
	e.apply("m-2", again(yekbar.StateParked))
	e.wantWhole(e.takeOne(), first)
	e.applyParked("e-1", "n")
	e.apply("m-3", again(yekbar.StateApplied))
	e.wantHeld(0)
	e.wantClaims(4)
	e.wantCounter("n", 4)
}

func effectInFlight[Tx any](e *env[Tx]) {
	e.needLockWait()
	for i, commit := range []bool{true, false} {
		id := fmt.Sprintf("e-%d", i)
		// plan plans the effect again, in another transaction.
		plan := func(by string, wait time.Duration) (got yekbar.Claimed, planErr, err error) {
			_, err = e.Store.Attempt(e.ctx, claimsOf(by), func(ctx context.Context, tx Tx, _ []int) error {
				got, planErr = e.plan(ctx, tx, planned(id), wait)
				return planErr
			})
			return got, planErr, err
		}
		var waiting *running
		e.inUsers(commit, func(tx Tx, _ yekbar.Session) {
			if err := e.plans(planned(id))(e.ctx, tx, nil); err != nil {
				e.Fatalf("PlanEffect in a caller's own transaction returned error %v, want none", err)
			}
			if i == 0 { // once, because MariaDB waits for at least a second
				_, planErr, err := plan("short-"+id, 20*time.Millisecond)
				e.wantError(planErr, yekbar.ErrInFlight)
				e.wantError(err, yekbar.ErrInFlight)
			}
			waiting = e.start(func() ([]yekbar.Claimed, error) {
				got, err := retry(e.ctx, func() (yekbar.Claimed, error) {
					got, _, err := plan("long-"+id, longWait)
					return got, err
				})
				return []yekbar.Claimed{got}, err
			})
			e.blocked(waiting)
		})
		e.await(waiting, "a transaction that waits for another one that plans the same effect")
		if waiting.err != nil || waiting.fresh() == commit {
			e.Errorf("PlanEffect waited for another transaction (which committed: %v) and returned %s; want Fresh %v", commit, waiting.answer(), !commit)
		}
	}
	e.wantHeld(2)
}

func effectOrdered[Tx any](e *env[Tx]) {
	want := []string{"a-1", "a-2", "a-3"}
	e.mustPlan("m-1", planned("a-1", ofKey("k")), planned("a-2", ofKey("k")), planned("a-3", ofKey("k")))
	if !e.hasOneWriter {
		want = append(want, "b-1", "b-2", "c-1")
		var second *running
		e.inUsers(true, func(tx Tx, _ yekbar.Session) {
			plan := func(id string) {
				if err := e.plans(planned(id, ofKey("k")))(e.ctx, tx, nil); err != nil {
					e.Fatalf("PlanEffect in a caller's own transaction returned error %v, want none", err)
				}
			}
			plan("b-1")
			second = e.start(func() ([]yekbar.Claimed, error) {
				return e.settle(claimsOf("m-2"), e.plans(planned("c-1", ofKey("k"))))
			})
			e.mustPlan("m-3", planned("j", ofKey("j"))) // another key does not wait
			e.blocked(second)
			plan("b-2")
		})
		e.await(second, "a transaction that plans an effect of the same key")
		if second.err != nil {
			e.Errorf("a transaction that waited for another one that had planned an effect of the same key returned error %v, want none", second.err)
		}
		e.wantDue(1, time.Hour, "a-1")
		e.wantDue(10, time.Hour, "j")
		e.applyParked("a-1", "n")
		want = want[1:]
	}
	for _, id := range want {
		e.wantDue(10, time.Hour, id)
		e.applyParked(id, "n")
	}
}

func effectEnds[Tx any](e *env[Tx]) {
	ends := func(result error) body[Tx] {
		return func(ctx context.Context, tx Tx, _ []int) error {
			err := e.inSession(tx, func(s storage.Session) error {
				return errors.Join(s.EndEffect(ctx, suite, "e-1"), s.EndEffect(ctx, suite, "without-calls"))
			})
			return errors.Join(err, result)
		}
	}
	e.mustPlan("m-1", planned("e-1"), planned("e-2"))
	e.beginCall("e-1", 0, true)
	e.beginCall("e-2", 0, true)
	applying := []yekbar.Claim{parkedClaim("e-1")}
	_, err := e.settle(applying, ends(errBusiness))
	e.wantError(err, errBusiness)
	e.wantRecords("e-1", "e-2")
	e.apply("m-2", func(ctx context.Context, tx Tx, fresh []int) error {
		err := e.Savepoint(ctx, tx, func(ctx context.Context, tx Tx) error { return ends(errBusiness)(ctx, tx, fresh) })
		if !errors.Is(err, errBusiness) {
			return err
		}
		return nil
	})
	e.wantRecords("e-1", "e-2")
	if got, err := e.settle(applying, ends(nil)); err != nil || !got[0].Fresh {
		e.Errorf("an attempt that applies a planned effect returned %s, want a fresh claim", answer(got, err))
	}
	e.wantRecords("e-2")
}
