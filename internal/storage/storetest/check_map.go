package storetest

import (
	"context"
	"errors"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
)

func mapChecks[Tx any]() []check[Tx] {
	return []check[Tx]{{name: "a store behind MapTx keeps its whole contract", run: mapTx[Tx], single: true}}
}

// A wrapped transaction stands for the session of an ORM, which wraps a *sql.Tx.
type wrapped[Tx any] struct{ tx Tx }

func mapTx[Tx any](e *env[Tx]) {
	errMap := errors.New("storetest: the transaction can't be wrapped")
	fail := false
	mapped := yekbar.MapTx(e.Store, func(_ context.Context, tx Tx) (*wrapped[Tx], error) {
		if fail {
			return nil, errMap
		}
		return &wrapped[Tx]{tx}, nil
	}, func(w *wrapped[Tx]) (Tx, error) { return w.tx, nil })

	sameInterface[storage.Backend](e, mapped, "Backend")
	sameInterface[storage.StatementStore](e, mapped, "StatementStore")
	sameInterface[storage.Migrator](e, mapped, "Migrator")

	box, err := outbox.New(mapped, outbox.Config{})
	if err != nil {
		e.Fatalf("outbox.New with a store behind MapTx returned error %v, want none", err)
	}
	post := func(ctx context.Context, w *wrapped[Tx], id string) error { return box.Add(ctx, w, letter(id, "k")) }

	run := func(id string, result error) ([]yekbar.Claimed, error) {
		c := claim(id)
		return retry(e.ctx, func() ([]yekbar.Claimed, error) {
			return mapped.Attempt(e.ctx, []yekbar.Claim{c}, func(ctx context.Context, w *wrapped[Tx], _ []int) error {
				s, err := mapped.Bind(w)
				if err != nil {
					return err
				}
				return errors.Join(e.Add(ctx, w.tx, "n", 1), s.SetResult(ctx, c, []byte("one")), post(ctx, w, "handler's"), result)
			})
		})
	}
	fail = true
	_, err = run("m-1", nil)
	e.wantError(err, errMap)
	fail = false
	_, err = run("m-1", errBusiness)
	e.wantError(err, errBusiness)
	for _, fresh := range []bool{true, false} {
		got, err := run("m-1", nil)
		if err != nil || got[0].Fresh != fresh || (!fresh && string(got[0].Result) != "one") {
			e.Errorf("a delivery through MapTx returned %s; want Fresh %v, and the result \"one\" for a duplicate", answer(got, err), fresh)
		}
	}
	e.inUsers(false, func(tx Tx, _ yekbar.Session) {
		s, err := mapped.Bind(&wrapped[Tx]{tx})
		if err != nil {
			e.Fatalf("Bind through MapTx returned error %v, want none", err)
		}
		if got, err := s.Claim(e.ctx, claim("m-1")); err != nil || got.Fresh {
			e.Errorf("Session.Claim through MapTx, for an applied message, returned %s; want a duplicate", answer([]yekbar.Claimed{got}, err))
		}
	})
	e.wantClaims(1)
	e.wantCounter("n", 1)
	e.inUsers(true, func(tx Tx, _ yekbar.Session) {
		if err := post(e.ctx, &wrapped[Tx]{tx}, "user's"); err != nil {
			e.Fatalf("Outbox.Add through MapTx returned error %v, want none", err)
		}
	})
	e.wantWaiting("handler's", "user's")
}

func sameInterface[T, Tx any](e *env[Tx], mapped any, name string) {
	e.Helper()
	_, before := yekbar.Find[T](e.Store)
	if _, after := yekbar.Find[T](mapped); after != before {
		e.Errorf("the store implements %s: %v, but behind MapTx: %v; want the same", name, before, after)
	}
}
