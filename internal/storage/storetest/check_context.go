package storetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/yekbar-go/yekbar"
)

func contextChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "with a context that has ended, the handler is not called", run: cancelledBefore[Tx]},
		{name: "if the context ends during the handler, nothing is stored", run: cancelledInside[Tx], single: true},
		{name: "if the context ends, the wait for a copy in flight ends", run: cancelledWaiting[Tx], single: true},
		{name: "if the context ends at a random moment, everything or nothing is stored", run: cancelledAnywhere[Tx]},
	}
}

func cancelledBefore[Tx any](e *env[Tx]) {
	ctx, cancel := context.WithCancel(e.ctx)
	cancel()
	_, err := e.Store.Attempt(ctx, claimsOf("m-1"), func(context.Context, Tx, []int) error {
		e.Error("Attempt called the handler although the context had ended")
		return nil
	})
	e.wantError(err, context.Canceled)
	e.wantNothing("m-1", "n")
}

func cancelledInside[Tx any](e *env[Tx]) {
	for name, fn := range map[string]func(ctx context.Context, tx Tx, end func()) error{
		"before a statement whose error the handler hides": func(ctx context.Context, tx Tx, end func()) error {
			end()
			_ = e.Add(ctx, tx, "n", 1)
			return nil
		},
		"after the handler's statement": func(ctx context.Context, tx Tx, end func()) error {
			err := e.Add(ctx, tx, "n", 1)
			end()
			return err
		},
		"before the handler returns an error of its own": func(ctx context.Context, tx Tx, end func()) error {
			end()
			return errBusiness
		},
		"before a statement with another context": func(ctx context.Context, tx Tx, end func()) error {
			end()
			_ = e.Add(context.WithoutCancel(ctx), tx, "n", 1)
			return nil
		},
	} {
		for _, want := range []error{context.Canceled, context.DeadlineExceeded} {
			ctx, cancel := context.WithCancel(e.ctx)
			end := cancel
			if errors.Is(want, context.DeadlineExceeded) {
				ctx, cancel = context.WithTimeout(e.ctx, 200*time.Millisecond)
				end = func() { <-ctx.Done() }
			}
			got, err := e.Store.Attempt(ctx, claimsOf("m-1"), func(ctx context.Context, tx Tx, _ []int) error {
				return fn(ctx, tx, end)
			})
			cancel()
			if !errors.Is(err, want) {
				e.Errorf("the context ended %s, and Attempt returned %s; want an error that wraps %q", name, answer(got, err), want)
			}
			e.wantNot(err, yekbar.ErrCommitUnknown)
			e.wantClaims(0)
			e.wantCounter("n", 0)
		}
	}
	e.wantNothing("m-1", "n")
}

func cancelledWaiting[Tx any](e *env[Tx]) {
	first := e.startInFlight("m-1", "n")
	ctx, cancel := context.WithCancel(e.ctx)
	defer cancel()
	second := e.start(func() ([]yekbar.Claimed, error) { return e.Store.Attempt(ctx, claimsOf("m-1"), e.adds("n")) })
	e.blocked(second)
	cancel()
	e.await(second, "a waiting copy whose context ended")
	e.wantError(second.err, context.Canceled)
	first.release <- nil
	e.await(first.running, "the first delivery")
	if first.err != nil {
		e.Errorf("the first delivery returned error %v, want none", first.err)
	}
	e.wantClaims(1)
	e.wantCounter("n", 1)
	if e.apply("m-1", e.adds("n")) {
		e.Error("message m-1 was applied a second time")
	}
	if !e.apply("m-2", e.adds("n")) {
		e.Error("the new message m-2 was treated as a duplicate")
	}
}

func cancelledAnywhere[Tx any](e *env[Tx]) {
	began := time.Now()
	const warm, rounds = 5, 150
	for i := range warm {
		e.apply(fmt.Sprintf("warm-%d", i), e.adds("warm"))
	}
	usual := time.Since(began) / warm // how long an attempt takes
	claims, committed := warm, 0
	for i := range rounds {
		id := fmt.Sprintf("m-%d", i)
		var limit time.Duration // the first context has ended already; on a busy machine it may be the only one
		if i > 0 {
			limit = rand.N(usual*3/2 + 1)
		}
		ctx, cancel := context.WithTimeout(e.ctx, limit)
		_, err := e.Store.Attempt(ctx, claimsOf(id), func(ctx context.Context, tx Tx, _ []int) error {
			if err := e.Insert(ctx, tx, id); err != nil {
				return err
			}
			return e.Add(ctx, tx, "n", 1)
		})
		cancel()
		stored, readErr := e.Read(e.ctx, id)
		if readErr != nil {
			e.Fatalf("Instance.Read(%q) returned error %v", id, readErr)
		}
		claims += stored
		committed += stored
		switch {
		case err == nil && stored == 0:
			e.Errorf("Attempt for message %q returned no error, but its change is not in the database", id)
		case err != nil && stored == 1 && !errors.Is(err, yekbar.ErrCommitUnknown):
			e.Errorf("Attempt for message %q returned %v although its change is in the database; want an error that wraps ErrCommitUnknown", id, err)
		case err != nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, yekbar.ErrCommitUnknown):
			e.Errorf("Attempt for message %q, whose context ended, returned %v; want an error that wraps context.DeadlineExceeded or ErrCommitUnknown", id, err)
		}
		if e.Failed() {
			return
		}
	}
	e.wantClaims(claims)
	e.wantCounter("n", committed)
	for i := range rounds {
		id := fmt.Sprintf("m-%d", i)
		e.apply(id, e.adds("n"))
	}
	e.wantClaims(warm + rounds)
	e.wantCounter("n", rounds)
}
