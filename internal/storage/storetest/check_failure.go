package storetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"

	"github.com/yekbar-go/yekbar"
)

// errBusiness is a handler's own error.
var errBusiness = errors.New("storetest: the handler's own error")

// otherCauses are the errors of failures that are not the message's own. The
// store must not return them when the message itself failed.
var otherCauses = []error{
	yekbar.ErrTransient, yekbar.ErrUnavailable, yekbar.ErrEnvironment, yekbar.ErrSchema, yekbar.ErrInFlight,
	yekbar.ErrCommitUnknown, yekbar.ErrBoundary,
}

func failureChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "a failed attempt stores nothing", run: fails[Tx], single: true},
		{name: "an attempt that panics stores nothing", run: panics[Tx], single: true},
		{name: "a unique violation in the handler's table is not a duplicate", run: handlerUnique[Tx], single: true},
		{name: "a constraint violation in the handler's table is not a duplicate", run: violations[Tx]},
		{name: "after a failed statement there is no COMMIT, even if the handler hides the error", run: hiddenError[Tx], single: true},
		{name: "a rollback to a savepoint undoes a failed statement", run: savepoints[Tx]},
		{name: "a transaction is unusable after its attempt", run: keptTx[Tx], single: true},
	}
}

func fails[Tx any](e *env[Tx]) {
	for range 3 {
		got, err := e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, fresh []int) error {
			if err := e.adds("n")(ctx, tx, fresh); err != nil {
				return err
			}
			return fmt.Errorf("wrapped: %w", errBusiness)
		})
		e.wantError(err, errBusiness)
		e.wantNot(err, otherCauses...)
		if err == nil {
			e.Errorf("an attempt whose handler failed returned %s", answer(got, nil))
		}
	}
	_, err := e.settle(claimsOf("m-1"), func(context.Context, Tx, []int) error { return yekbar.Permanent(errBusiness) })
	if !yekbar.IsPermanent(err) {
		e.Errorf("the handler returned a permanent error, and the store returned %q, which is not permanent", err)
	}
	e.wantNothing("m-1", "n")
}

func panics[Tx any](e *env[Tx]) {
	for range 3 { // a small pool runs out if each panic loses a connection
		err := func() (err error) {
			defer func() {
				if v := recover(); v != nil {
					err = &yekbar.PanicError{Value: v}
				}
			}()
			_, err = e.Store.Attempt(e.ctx, claimsOf("m-1"), func(ctx context.Context, tx Tx, fresh []int) error {
				if err := e.adds("n")(ctx, tx, fresh); err != nil {
					return err
				}
				panic(errBusiness)
			})
			return err
		}()
		e.wantError(err, errBusiness)
	}
	for range 3 { // runtime.Goexit ends the goroutine that called Attempt
		var ended sync.WaitGroup
		ended.Go(func() {
			_, err := e.Store.Attempt(e.ctx, claimsOf("m-1"), func(ctx context.Context, tx Tx, fresh []int) error {
				err := e.adds("n")(ctx, tx, fresh)
				if err == nil {
					runtime.Goexit()
				}
				return err
			})
			e.Errorf("Attempt returned %v although its function ended the goroutine", err)
		})
		ended.Wait()
	}
	e.wantNothing("m-1", "n")
}

func handlerUnique[Tx any](e *env[Tx]) {
	e.apply("m-0", func(ctx context.Context, tx Tx, _ []int) error { return e.Insert(ctx, tx, "taken") })
	for range 2 {
		got, err := e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, fresh []int) error {
			if err := e.adds("n")(ctx, tx, fresh); err != nil {
				return err
			}
			return e.Insert(ctx, tx, "taken")
		})
		if err == nil {
			e.Errorf("a unique violation in the handler's table returned %s, want an error: the message is lost", answer(got, nil))
		}
		e.wantNot(err, otherCauses...)
		e.wantClaims(1)
		e.wantCounter("n", 0)
		e.wantCounter("taken", 1)
	}
	// Here the value that violates the key is also the message's ID.
	got, err := e.settle(claimsOf("taken"), func(ctx context.Context, tx Tx, _ []int) error { return e.Insert(ctx, tx, "taken") })
	if err == nil {
		e.Errorf("a unique violation in the handler's table, by a value equal to the message's ID, returned %s; want an error", answer(got, nil))
	}
	if !e.apply("m-1", e.adds("n")) {
		e.Error("after a unique violation in the handler's table, the next delivery is a duplicate: the message is lost")
	}
	e.wantClaims(2)
	e.wantCounter("n", 1)
}

func violations[Tx any](e *env[Tx]) {
	if len(e.Violations) == 0 {
		e.Skip("the Instance has no Violations")
	}
	claims := 0
	for _, name := range slices.Sorted(maps.Keys(e.Violations)) {
		violate := e.Violations[name]
		for _, hide := range []bool{false, true} {
			claims++
			id, key := fmt.Sprintf("v-%d", claims), fmt.Sprintf("n-%d", claims)
			got, err := e.settle(claimsOf(id), func(ctx context.Context, tx Tx, fresh []int) error {
				if err := e.adds(key)(ctx, tx, fresh); err != nil {
					return err
				}
				if err := violate(ctx, tx); !hide {
					return err
				}
				return nil
			})
			if err == nil {
				e.Errorf("a violation (%s, the handler hides it: %v) returned %s, want an error", name, hide, answer(got, nil))
			}
			for _, other := range otherCauses {
				if errors.Is(err, other) {
					e.Errorf("a violation (%s) returned error %q, which wraps %q: that is not its cause", name, err, other)
				}
			}
			e.wantClaims(claims - 1)
			e.wantCounter(key, 0)
			if !e.apply(id, e.adds(key)) {
				e.Errorf("after a violation (%s) the next delivery is a duplicate: the message is lost", name)
			}
			e.wantCounter(key, 1)
		}
	}
}

func hiddenError[Tx any](e *env[Tx]) {
	e.apply("m-0", func(ctx context.Context, tx Tx, _ []int) error { return e.Insert(ctx, tx, "taken") })
	for name, after := range map[string]func(context.Context, Tx) error{
		"returns nil": func(context.Context, Tx) error { return nil },
		"executes another statement, returns nil":  func(ctx context.Context, tx Tx) error { _ = e.Add(ctx, tx, "n", 1); return nil },
		"executes the same statement, returns nil": func(ctx context.Context, tx Tx) error { _ = e.Insert(ctx, tx, "taken"); return nil },
	} {
		got, err := e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, _ []int) error {
			if err := e.Add(ctx, tx, "n", 1); err != nil {
				return err
			}
			if e.Insert(ctx, tx, "taken") == nil {
				e.Error("Instance.Insert of an existing key returned no error, want the database's unique violation")
			}
			return after(ctx, tx)
		})
		if err == nil {
			e.Errorf("a handler that ignores a failed statement and %s got %s, want an error", name, answer(got, nil))
		}
		e.wantError(err, yekbar.ErrRolledBack)
		e.wantNot(err, otherCauses...)
		e.wantClaims(1)
		e.wantCounter("n", 0)
	}
	if !e.apply("m-1", e.adds("n")) {
		e.Error("after an attempt that hid a failed statement, the next delivery is a duplicate: the message is lost")
	}
}

func savepoints[Tx any](e *env[Tx]) {
	e.apply("m-0", func(ctx context.Context, tx Tx, _ []int) error { return e.Insert(ctx, tx, "taken") })
	applied := e.apply("m-1", func(ctx context.Context, tx Tx, _ []int) error {
		if err := e.Add(ctx, tx, "before", 1); err != nil {
			return err
		}
		for range 2 {
			if err := e.Savepoint(ctx, tx, func(ctx context.Context, tx Tx) error {
				if err := e.Add(ctx, tx, "inside", 1); err != nil {
					return err
				}
				return e.Insert(ctx, tx, "taken")
			}); err == nil {
				e.Error("Instance.Savepoint returned no error, want that of its function")
			}
		}
		if err := e.Savepoint(ctx, tx, func(ctx context.Context, tx Tx) error { return e.Add(ctx, tx, "kept", 1) }); err != nil {
			return err
		}
		return e.Add(ctx, tx, "after", 1)
	})
	if !applied {
		e.Error("the new message m-1 was treated as a duplicate")
	}
	e.wantClaims(2)
	for key, want := range map[string]int{"before": 1, "inside": 0, "kept": 1, "after": 1} {
		e.wantCounter(key, want)
	}

	// A savepoint does not undo a statement that failed before it was set.
	got, err := e.settle(claimsOf("m-2"), func(ctx context.Context, tx Tx, _ []int) error {
		_ = e.Insert(ctx, tx, "taken")
		_ = e.Savepoint(ctx, tx, func(context.Context, Tx) error { return errBusiness })
		return nil
	})
	if err == nil {
		e.Errorf("a statement failed, then a savepoint was set and rolled back: got %s, want an error", answer(got, nil))
	}
	e.wantError(err, yekbar.ErrRolledBack)
	e.wantClaims(2)
}

// keptTx uses a transaction after its attempt, as a handler can that stored it in
// a variable.
func keptTx[Tx any](e *env[Tx]) {
	for i, result := range []error{nil, errBusiness} {
		var kept Tx
		id := fmt.Sprintf("m-%d", i)
		_, err := e.settle(claimsOf(id), func(ctx context.Context, tx Tx, fresh []int) error {
			kept = tx
			return result
		})
		if !errors.Is(err, result) {
			e.Fatalf("an attempt whose handler returned %v returned error %v, want the same", result, err)
		}
		if err := e.Add(e.ctx, kept, "late", 1); err == nil {
			e.Errorf("a statement in a transaction that had ended (its handler returned %v) succeeded, want an error", result)
		}
		if s, err := e.Store.Bind(kept); err == nil {
			if _, err := s.Claim(e.ctx, claim("late")); err == nil {
				e.Errorf("Session.Claim in a transaction that had ended (its handler returned %v) succeeded, want an error", result)
			}
		}
		e.wantClaims(1)
		e.wantCounter("late", 0)
	}
	if !e.apply("m-1", e.adds("n")) {
		e.Error("message m-1, whose only attempt failed, is a duplicate: it is lost")
	}
}
