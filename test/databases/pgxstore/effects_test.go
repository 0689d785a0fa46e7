package pgxstore_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// planCharge plans an effect that is due at once.
func planCharge(ctx context.Context, store *pgxstore.Store, tx pgx.Tx, id string, ordered bool) error {
	session, err := store.Bind(tx)
	if err != nil {
		return err
	}
	_, err = session.(storage.Session).PlanEffect(ctx, &yekbar.HeldMessage{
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
		if _, begun, err := whole.Backend(s.store).BeginCall(t.Context(), "charge", id, storage.AnyVersion, 0); err != nil || !begun {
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

// Queued statements travel with PlanEffect. If one of them fails, the error is the same as with
// any other statement. It is no outage, no copy in flight, and no damage to Yekbar's tables.
func TestPgxStoreQueuedFailureIsNotThatOfTheEffect(t *testing.T) {
	eachMode(t, func(t *testing.T, s *shop) {
		s.exec("CREATE FUNCTION time_out() RETURNS void LANGUAGE plpgsql AS $$ BEGIN RAISE lock_not_available; END $$")
		for name, queued := range map[string]yekbar.Statement{
			"a violated key":      {SQL: "INSERT INTO stock VALUES ('tea', 1)"},
			"too few rows":        {SQL: "UPDATE stock SET units = 0 WHERE sku = 'coffee'", MinRows: 1},
			"too few rows by tag": {SQL: "SELECT FROM stock WHERE sku = 'coffee'", MinRows: 1},
			"a bad argument":      {SQL: "UPDATE stock SET units = $1", Args: []any{make(chan int)}},
			"a lock timeout":      {SQL: "SELECT time_out()"},
		} {
			failWith := func(send func(context.Context, pgx.Tx) error) error {
				_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
					return errors.Join(pgxstore.Queue(ctx, tx, queued), send(ctx, tx))
				})
				return err
			}
			want := failWith(func(ctx context.Context, tx pgx.Tx) error { return takeOne(ctx, tx, nil) })
			if !yekbar.CountsAsAttempt(want) {
				t.Errorf("%s before a statement: the error is %v, which counts no attempt", name, want)
			}

			for call, send := range map[string]func(context.Context, pgx.Tx) error{
				"PlanEffect": func(ctx context.Context, tx pgx.Tx) error { return planCharge(ctx, s.store, tx, "e-1", true) },
				"Installation": func(ctx context.Context, tx pgx.Tx) error { // a process's first Plan calls it
					session, _ := s.store.Bind(tx)
					_, err := session.(storage.Session).Installation(ctx)
					return err
				},
			} {
				got := failWith(send)
				if got == nil || want == nil || got.Error() != want.Error() {
					t.Errorf("%s before %s: the error is\n%v, want\n%v", name, call, got, want)
				}
			}
		}
		s.wantStored(0)
	})
}

// If PlanEffect itself fails behind queued statements, the error is its own. A rollback to a
// savepoint undoes both, and the transaction goes on.
func TestPgxStoreEffectFailsBehindQueuedStatements(t *testing.T) {
	eachMode(t, func(t *testing.T, s *shop) {
		s.exec("ALTER TABLE yekbar.held_messages RENAME TO gone")
		_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
			var closed pgx.Tx
			err := pgx.BeginFunc(ctx, tx, func(savepoint pgx.Tx) error {
				closed = savepoint
				return errors.Join(pgxstore.Queue(ctx, savepoint, takeOneStatement[0][0]), planCharge(ctx, s.store, savepoint, "e-1", false))
			})
			if !errors.Is(err, yekbar.ErrEnvironment) || strings.Contains(err.Error(), "queued") {
				t.Errorf("PlanEffect without its table: error %v, want its own ErrEnvironment", err)
			}
			if err := planCharge(ctx, s.store, closed, "e-1", false); !errors.Is(err, pgx.ErrTxClosed) {
				t.Errorf("PlanEffect in a closed savepoint: error %v, want ErrTxClosed", err)
			}
			return takeOne(ctx, tx, nil)
		})
		if err != nil {
			t.Error(err)
		}
		s.wantStored(1)
	})
}

// An effect that PostgreSQL can't take is refused before it is sent, so it is no outage.
func TestPgxStoreEffectTooLarge(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	err := s.store.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		session, _ := s.store.Bind(tx)
		_, err := session.(storage.Session).PlanEffect(ctx, &yekbar.HeldMessage{
			Consumer: "charge", MessageID: "e-1", State: yekbar.StateParked, Reason: yekbar.ReasonPlanned,
			Message: yekbar.Message{Payload: make([]byte, 1<<30)}, // it is never read, so it takes no memory
		}, longWait)
		return err
	})
	if !errors.Is(err, yekbar.ErrTooLarge) || errors.Is(err, yekbar.ErrUnavailable) {
		t.Errorf("error %v, want ErrTooLarge", err)
	}
}

// COMMIT wakes the workers of this process that wait for effects.
func TestPgxStoreEffectWakes(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	rung := whole.Backend(s.store).OutboxBell().Rung()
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
			c, begun, err := whole.Backend(s.store).BeginCall(t.Context(), "charge", "e-1", storage.AnyVersion, 1<<63-1)
			if err != nil || !begun || c.Calls != calls {
				t.Errorf("BeginCall %d returned %+v, %v, %v", calls, c, begun, err)
			}
		}
	})
}
