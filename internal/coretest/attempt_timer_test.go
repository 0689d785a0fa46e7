package coretest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/handlertx"
)

// A busyStore has a pool whose connections are all in use for some time.
type busyStore struct {
	*fakeStore
	wait   time.Duration
	silent bool // it never calls Connected, like stores that are older than that function
	late   bool // a connection becomes free at the moment at which the wait ends
}

func (s busyStore) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *fakeTx, []int) error) ([]yekbar.Claimed, error) {
	select {
	case <-time.After(s.wait):
	case <-ctx.Done():
		if !s.late {
			return nil, fmt.Errorf("no connection: %w: %w", &yekbar.BusyError{Connections: 4}, ctx.Err())
		}
	}
	if !s.silent {
		ctx = handlertx.Connected(ctx)
	}
	return s.fakeStore.Attempt(ctx, cs, fn)
}

func (s busyStore) AttemptStatements(ctx context.Context, cs []yekbar.Claim, _ [][]yekbar.Statement) ([]yekbar.Claimed, error) {
	return s.Attempt(ctx, cs, func(ctx context.Context, _ *fakeTx, _ []int) error {
		select {
		case <-time.After(900 * time.Millisecond):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// processEachKind processes a message with each kind of handler. The handler
// takes the given time.
func processEachKind(t *testing.T, s busyStore, takes time.Duration, check func(kind string, err error)) {
	t.Helper()
	c := yekbar.Config{Timeout: time.Second}
	works := func(ctx context.Context) error {
		if d, ok := ctx.Deadline(); !ok || time.Until(d) > time.Second {
			t.Errorf("a handler's context ends in %v, %v; want 1s", time.Until(d), ok)
		}
		select {
		case <-time.After(takes):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	one, err1 := yekbar.NewConsumer("one", s, func(ctx context.Context, _ *fakeTx, _ *yekbar.Message) error { return works(ctx) }, c)
	batch, err2 := yekbar.NewBatchConsumer("batch", s, func(ctx context.Context, _ *fakeTx, _ []*yekbar.Message) error { return works(ctx) }, c)
	statements, err3 := yekbar.NewStatementConsumer("statements", s, func(ctx context.Context, _ *yekbar.Message) ([]yekbar.Statement, error) { return nil, works(ctx) }, c)
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	for _, consumer := range []*yekbar.Consumer[*fakeTx]{one, batch, statements} {
		_, err := consumer.Process(t.Context(), message("1"))
		check(consumer.Name(), err)
	}
}

func TestTheWaitForAConnectionIsNotTheHandlersTime(t *testing.T) {
	for _, silent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			processEachKind(t, busyStore{fakeStore: newFakeStore(), wait: 900 * time.Millisecond, silent: silent}, 900*time.Millisecond, func(kind string, err error) {
				if err != nil && !(silent && kind == "statements") { // only the store can tell when those begin
					t.Errorf("%s (silent: %v): %v", kind, silent, err)
				}
			})
			processEachKind(t, busyStore{fakeStore: newFakeStore(), wait: 900 * time.Millisecond, silent: silent}, 1100*time.Millisecond, func(kind string, err error) {
				if !errors.Is(err, yekbar.ErrTimeout) || !yekbar.CountsAsAttempt(err) {
					t.Errorf("%s (silent: %v): a handler that takes too long: %v", kind, silent, err)
				}
			})
		})
	}
}

func TestABusyPoolCostsNoAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		processEachKind(t, busyStore{fakeStore: newFakeStore(), wait: time.Hour}, 0, func(kind string, err error) {
			if busy := (*yekbar.BusyError)(nil); !errors.As(err, &busy) || yekbar.CountsAsAttempt(err) || errors.Is(err, yekbar.ErrTimeout) {
				t.Errorf("%s: %v", kind, err)
			}
		})
		if took := time.Since(began); took != 3*time.Second {
			t.Errorf("three messages waited %v; want Timeout for each", took)
		}
	})
}

func TestAConnectionThatComesTooLateCostsNoAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		processEachKind(t, busyStore{fakeStore: newFakeStore(), wait: time.Hour, late: true}, 0, func(kind string, err error) {
			if !errors.Is(err, yekbar.ErrUnavailable) || yekbar.CountsAsAttempt(err) || errors.Is(err, yekbar.ErrTimeout) {
				t.Errorf("%s: %v", kind, err)
			}
		})
	})
}
