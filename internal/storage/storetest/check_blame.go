package storetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// These checks test whom an error blames. That decides whether it counts as a
// failed attempt of the message, and where an engineer on call looks first.
func blameChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "a handler's error keeps its text", run: errorText[Tx]},
		{name: "a missing table does not count as a failed attempt, in a savepoint either", run: missingTable[Tx]},
		{name: "a failure of Yekbar's own tables does not count as a failed attempt", run: ownTableFails[Tx]},
		{name: "the error for a deferred Rollback says what to delete", run: deferredRollback[Tx], single: true},
	}
}

func errorText[Tx any](e *env[Tx]) {
	_, err := e.settle(claimsOf("m-1"), e.failing("n"))
	if fmt.Sprint(err) != errBusiness.Error() {
		e.Errorf("the handler returned the error %q, and the store returned %q; want the same text", errBusiness, err)
	}
}

func missingTable[Tx any](e *env[Tx]) {
	if e.Missing == nil {
		e.Skip("the Instance has no Missing")
	}
	within := map[string]func(context.Context, Tx) error{"the transaction": e.Missing}
	within["a savepoint"] = func(ctx context.Context, tx Tx) error { return e.Savepoint(ctx, tx, e.Missing) }
	within["a savepoint, wrapped in an error of the handler"] = func(ctx context.Context, tx Tx) error {
		if err := e.Savepoint(ctx, tx, e.Missing); err != nil {
			return fmt.Errorf("price not found: %w", err)
		}
		return nil
	}
	within["a savepoint in a savepoint"] = func(ctx context.Context, tx Tx) error {
		return e.Savepoint(ctx, tx, func(ctx context.Context, tx Tx) error { return e.Savepoint(ctx, tx, e.Missing) })
	}
	within["a savepoint, after 20 others that undid a failure"] = func(ctx context.Context, tx Tx) error {
		if err := e.Insert(ctx, tx, "n"); err != nil {
			return err
		}
		for range 20 {
			if err := e.Savepoint(ctx, tx, func(ctx context.Context, tx Tx) error { return e.Insert(ctx, tx, "n") }); err == nil {
				return errors.New("Instance.Insert of an existing key returned no error")
			}
		}
		return e.Savepoint(ctx, tx, e.Missing)
	}
	within["a savepoint that was set with SQL"] = func(ctx context.Context, tx Tx) error {
		if err := e.Exec(ctx, tx, "SAVEPOINT prices"); err != nil {
			return err
		}
		err := e.Missing(ctx, tx)
		return errors.Join(err, e.Exec(ctx, tx, "ROLLBACK TO SAVEPOINT prices"))
	}
	for _, where := range slices.Sorted(maps.Keys(within)) {
		_, err := e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, _ []int) error { return within[where](ctx, tx) })
		if !errors.Is(err, yekbar.ErrEnvironment) || yekbar.CountsAsAttempt(err) {
			e.Errorf("a statement on a missing table, in %s, returned error %v; want one that wraps ErrEnvironment and does not count as a failed attempt", where, err)
		}
	}
	e.wantNothing("m-1", "n")
}

func ownTableFails[Tx any](e *env[Tx]) {
	if e.Spoil == nil {
		e.Skip("the Instance has no Spoil")
	}
	if err := e.Spoil(e.ctx); err != nil {
		e.Fatalf("Instance.Spoil returned error %v", err)
	}
	for _, hidden := range []bool{false, true} {
		_, err := e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, fresh []int) error {
			if err := e.adds("n")(ctx, tx, fresh); err != nil {
				return err
			}
			s, err := e.Store.Bind(tx)
			if err != nil {
				return err
			}
			if err := s.SetResult(ctx, claim("m-1"), []byte("result")); !hidden {
				return err
			}
			return nil
		})
		switch {
		case err == nil:
			e.Errorf("the table of results refused a row (the handler hides the error: %v), and the attempt returned no error", hidden)
		case hidden && e.fixture.Unguarded: // without a guard the store can't see a hidden error
		case !errors.Is(err, yekbar.ErrEnvironment) || yekbar.CountsAsAttempt(err) || !says(err, "results"):
			e.Errorf("the table of results refused a row (the handler hides the error: %v), and the attempt returned %v; want an error that wraps ErrEnvironment, does not count as a failed attempt and names the table", hidden, err)
		}
		e.wantClaims(0)
		e.wantCounter("n", 0)
	}
}

// deferredRollback has a handler with a deferred Rollback, which many people
// write out of habit. It runs before the store sees what the handler returned.
func deferredRollback[Tx any](e *env[Tx]) {
	rollback := e.Ends["Rollback"]
	if rollback == nil {
		e.Skip("the Instance has no Ends[\"Rollback\"]")
	}
	for _, result := range []error{nil, errBusiness} {
		_, err := e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, fresh []int) error {
			defer func() { _ = rollback(ctx, tx) }()
			return errors.Join(e.adds("n")(ctx, tx, fresh), result)
		})
		if err == nil || (!errors.Is(err, result) && result != nil) {
			e.Errorf("a handler with a deferred Rollback returned %v, and the attempt returned %v; want an error that wraps the handler's", result, err)
		}
		if !e.fixture.Unguarded && (!errors.Is(err, yekbar.ErrBoundary) || !says(err, "Delete that line")) {
			e.Errorf("a handler with a deferred Rollback got error %v, want one that wraps ErrBoundary and contains \"Delete that line\"", err)
		}
	}
	e.wantNothing("m-1", "n")
}

// says reports whether an error's text contains words that help a person.
func says(err error, words string) bool { return strings.Contains(fmt.Sprint(err), words) }
