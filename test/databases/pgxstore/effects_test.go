package pgxstore_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// planCharge plans an effect that is due at once.
func planCharge(ctx context.Context, store *pgxstore.Store, tx pgx.Tx, id string, ordered bool) error {
	session, err := store.Bind(tx)
	if err != nil {
		return err
	}
	_, err = session.(yekbar.EffectSession).PlanEffect(ctx, &yekbar.HeldMessage{
		Consumer: "charge", MessageID: id, State: yekbar.StateParked, Reason: yekbar.ReasonPlanned, Ordered: ordered,
		Message: yekbar.Message{ID: id, OrderingKey: "customer-1", Payload: []byte("12.50")},
	}, longWait)
	return err
}

// planAlone plans an effect in a transaction of its own.
func planAlone(t testing.TB, store *pgxstore.Store, id string, ordered bool) {
	t.Helper()
	err := store.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error { return planCharge(ctx, store, tx, id, ordered) })
	if err != nil {
		t.Fatal(err)
	}
}

// effects counts the planned effects.
const effects = "SELECT count(*) FROM yekbar.held_messages h JOIN yekbar.processed_messages p USING (consumer_name, message_id) WHERE p.state = 'parked'"

// An effect takes one round trip, also if it waits for the transactions of its
// ordering key. So does the record of a call that begins.
func TestPgxStoreEffectRoundTrips(t *testing.T) {
	t.Parallel()
	s, counter := countedShop(t)
	for _, id := range []string{"e-1", "e-2"} {
		before := counter.Count()
		planAlone(t, s.store, id, true)
		planned := counter.Count()
		if _, begun, err := s.store.BeginCall(t.Context(), "charge", id, 0); err != nil || !begun {
			t.Fatalf("BeginCall returned begun %v and error %v", begun, err)
		}
		if id == "e-1" {
			continue // it prepares the statements
		}
		if got := planned - before; got != 3 {
			t.Errorf("BEGIN, an ordered effect, and COMMIT took %d round trips, want 3", got)
		}
		if got := counter.Count() - planned; got != 1 {
			t.Errorf("BeginCall took %d round trips, want 1", got)
		}
	}
}

// If an effect was not planned, nothing of its transaction is committed, also if the
// caller ignores the error. That includes errors that the server doesn't know of.
func TestPgxStoreEffectNotPlanned(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	fail := func(ctx context.Context, tx pgx.Tx) {
		ended, cancel := context.WithCancel(ctx)
		cancel()
		if err := planCharge(ended, s.store, tx, "e-1", false); !errors.Is(err, context.Canceled) {
			t.Errorf("PlanEffect with a cancelled context: error %v", err)
		}
	}
	handler := func(plan func(context.Context, pgx.Tx) error) func() error {
		return func() error {
			_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
				return errors.Join(takeOne(ctx, tx, nil), plan(ctx, tx))
			})
			return err
		}
	}
	ignore := func(ctx context.Context, tx pgx.Tx) error {
		fail(ctx, tx)
		return nil
	}
	for name, c := range map[string]struct {
		do   func() error
		want error
	}{
		"a handler": {handler(ignore), yekbar.ErrRolledBack},
		"a handler's savepoint": {handler(func(ctx context.Context, tx pgx.Tx) error {
			_ = pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return ignore(ctx, tx) })
			return nil
		}), yekbar.ErrRolledBack},
		"the caller's own transaction": {func() error {
			return pgx.BeginFunc(t.Context(), s.pool, func(tx pgx.Tx) error {
				return errors.Join(takeOne(t.Context(), tx, nil), ignore(t.Context(), tx))
			})
		}, pgx.ErrTxCommitRollback},
	} {
		if err := c.do(); !errors.Is(err, c.want) {
			t.Errorf("%s: error %v, want %v", name, err, c.want)
		}
		s.wantStored(0)
	}
	// A savepoint from before the failure makes the transaction usable again.
	err := handler(func(ctx context.Context, tx pgx.Tx) error {
		_ = pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
			fail(ctx, tx)
			return errors.New("roll back")
		})
		return planCharge(ctx, s.store, tx, "e-1", false)
	})()
	if n := s.number(effects); err != nil || n != 1 {
		t.Errorf("after a rollback to a savepoint, %d effects are planned, want 1; error %v", n, err)
	}
}

// COMMIT wakes the workers of this process that wait for effects.
func TestPgxStoreEffectWakes(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	rung := s.store.OutboxBell().Rung()
	_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
		err := planCharge(ctx, s.store, tx, "e-1", false)
		select {
		case <-rung:
			t.Error("the bell rang before COMMIT")
		default:
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-rung:
	case <-time.After(longWait):
		t.Error("COMMIT of a planned effect did not ring the bell")
	}
}

// The longest time for repeats fits into the database's types.
func TestPgxStoreEffectRepeatForever(t *testing.T) {
	eachMode(t, func(t *testing.T, s *shop) {
		planAlone(t, s.store, "e-1", false)
		for calls := 1; calls <= 2; calls++ {
			c, begun, err := s.store.BeginCall(t.Context(), "charge", "e-1", 1<<63-1)
			if err != nil || !begun || c.Calls != calls {
				t.Errorf("BeginCall %d returned %+v, %v, %v", calls, c, begun, err)
			}
		}
	})
}
