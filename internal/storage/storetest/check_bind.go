package storetest

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
)

func bindChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "Bind works with the store's own transaction", run: bindOwn[Tx], single: true},
		{name: "Bind works with a caller's own transaction", run: bindForeign[Tx], single: true},
		{name: "a claim in a caller's own transaction makes other deliveries wait", run: bindInFlight[Tx]},
	}
}

func bindOwn[Tx any](e *env[Tx]) {
	for _, result := range []error{errBusiness, nil} {
		_, err := e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, fresh []int) error {
			s, err := e.Store.Bind(tx)
			if err != nil {
				return err
			}
			for i, want := range []bool{true, false} {
				got, err := s.Claim(ctx, claim("second"))
				if err != nil {
					return err
				}
				if got.Fresh != want {
					e.Errorf("call %d of Session.Claim for a second message in the same transaction: Fresh is %v, want %v", i+1, got.Fresh, want)
				}
			}
			if got, err := s.Claim(ctx, claim("m-1")); err != nil || got.Fresh {
				e.Errorf("Session.Claim for the message of the attempt itself returned %s, want a duplicate", answer([]yekbar.Claimed{got}, err))
			}
			if err := s.SetResult(ctx, claim("second"), []byte("two")); err != nil {
				return err
			}
			if err := e.adds("n")(ctx, tx, fresh); err != nil {
				return err
			}
			return result
		})
		if result == nil {
			if err != nil {
				e.Fatalf("an attempt that claimed a second message returned error %v, want none", err)
			}
			break
		}
		e.wantError(err, result)
		e.wantClaims(0)
		e.wantCounter("n", 0)
	}
	e.wantClaims(2)
	e.wantCounter("n", 1)
	got, err := e.settle(claimsOf("second"), e.adds("n"))
	if err != nil || got[0].Fresh || string(got[0].Result) != "two" {
		e.Errorf("a delivery of the second message returned %s, want a duplicate with the result \"two\"", answer(got, err))
	}
}

// inUsers calls fn in a transaction that the store did not begin, and then
// commits it or rolls it back.
func (e *env[Tx]) inUsers(commit bool, fn func(tx Tx, s yekbar.Session)) {
	e.Helper()
	tx, end, err := e.Begin(e.ctx)
	if err != nil {
		e.Fatalf("Instance.Begin returned error %v", err)
	}
	ended := false
	defer func() {
		if !ended { // fn has ended the check
			_ = end(context.WithoutCancel(e.ctx), false)
		}
	}()
	s, err := e.Store.Bind(tx)
	if err != nil {
		e.Fatalf("Bind with a caller's own transaction returned error %v, want none", err)
	}
	fn(tx, s)
	ended = true
	if err := end(e.ctx, commit); err != nil {
		e.Fatalf("the end of a caller's own transaction (commit: %v) returned error %v, want none", commit, err)
	}
}

func bindForeign[Tx any](e *env[Tx]) {
	for i, commit := range []bool{false, true, false} {
		e.inUsers(commit, func(tx Tx, s yekbar.Session) {
			c := claim("m-1")
			got, err := s.Claim(e.ctx, c)
			if err != nil {
				e.Fatalf("Session.Claim in a caller's own transaction returned error %v, want none", err)
			}
			if want := i < 2; got.Fresh != want {
				e.Fatalf("transaction %d: Session.Claim returned Fresh %v, want %v", i+1, got.Fresh, want)
			}
			if !got.Fresh {
				if got.State != yekbar.StateApplied || !bytes.Equal(got.Fingerprint, c.Fingerprint) || string(got.Result) != "one" || got.At.IsZero() {
					e.Errorf("Session.Claim for an applied message returned %s, want a duplicate in state %q with the stored fingerprint, time and result \"one\"", outcome(got), yekbar.StateApplied)
				}
				return
			}
			if err := s.SetResult(e.ctx, c, []byte("one")); err != nil {
				e.Fatalf("Session.SetResult in a caller's own transaction returned error %v, want none", err)
			}
			if err := e.Add(e.ctx, tx, "n", 1); err != nil {
				e.Fatalf("Instance.Add in a caller's own transaction returned error %v", err)
			}
		})
		want := min(i, 1)
		e.wantClaims(want)
		e.wantCounter("n", want)
	}
	if e.apply("m-1", e.adds("n")) {
		e.Error("a message that was claimed in a caller's own transaction was applied again")
	}
	e.apply("m-2", e.adds("n"))
	e.inUsers(false, func(_ Tx, s yekbar.Session) {
		if got, err := s.Claim(e.ctx, claim("m-2")); err != nil || got.Fresh {
			e.Errorf("Session.Claim for a message that an attempt had applied returned %s, want a duplicate", answer([]yekbar.Claimed{got}, err))
		}
	})
}

func bindInFlight[Tx any](e *env[Tx]) {
	e.needLockWait()
	for i, commit := range []bool{true, false} {
		id := fmt.Sprintf("m-%d", i)
		var waiting *running
		e.inUsers(commit, func(tx Tx, s yekbar.Session) {
			if got, err := s.Claim(e.ctx, claim(id)); err != nil || !got.Fresh {
				e.Fatalf("Session.Claim for a new message returned %s, want a fresh claim", answer([]yekbar.Claimed{got}, err))
			}
			c := claim(id)
			c.Wait = 20 * time.Millisecond
			_, err := e.Store.Attempt(e.ctx, []yekbar.Claim{c}, e.adds(id))
			e.wantError(err, yekbar.ErrInFlight)
			waiting = e.start(func() ([]yekbar.Claimed, error) { return e.settle(claimsOf(id), e.adds(id)) })
			e.blocked(waiting)
		})
		e.await(waiting, "a delivery that waits for a caller's own transaction")
		if waiting.err != nil || waiting.fresh() == commit {
			e.Errorf("a delivery that waited for a caller's own transaction (which committed: %v) returned %s; want Fresh %v", commit, waiting.answer(), !commit)
		}
	}
	first := e.startInFlight("m-2", "n")
	tx, end, err := e.Begin(e.ctx)
	if err != nil {
		e.Fatalf("Instance.Begin returned error %v", err)
	}
	s, err := e.Store.Bind(tx)
	if err != nil {
		e.Fatalf("Bind with a caller's own transaction returned error %v, want none", err)
	}
	c := claim("m-2")
	c.Wait = 20 * time.Millisecond
	_, err = s.Claim(e.ctx, c)
	e.wantError(err, yekbar.ErrInFlight)
	if err := end(e.ctx, false); err != nil {
		e.Errorf("the rollback of a caller's own transaction returned error %v, want none", err)
	}
	first.release <- nil
	e.await(first.running, "the first delivery")
	if first.err != nil {
		e.Errorf("the first delivery returned error %v, want none", first.err)
	}
	e.wantCounter("n", 1)
}
