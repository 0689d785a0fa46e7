package effects_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// eachWallet runs a test with every client of PostgreSQL, each on a new database.
func eachWallet(t *testing.T, c walletConfig, run func(*testing.T, *wallet)) {
	for _, client := range walletClients {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			c := c
			c.client = client
			if c.pooled {
				c.url = servers.PgBouncer(t)
			} else {
				c.url = servers.PostgreSQL(t)
			}
			run(t, openWallet(t, c))
		})
	}
}

// An account's row is locked from its UPDATE to COMMIT. In that time, Plan costs as many round
// trips as one statement of the handler.
func TestPlanCostsOneStatement(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]walletConfig{
		"direct":    {},
		"links":     {links: true},
		"PgBouncer": {pooled: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachWallet(t, c, func(t *testing.T, w *wallet) {
				planned := 0
				for _, key := range []string{"", "account-1"} {
					for name, inTx := range map[string]runsTx{"the store's": w.inTx, "the caller's": w.ownTx} {
						statement := w.roundTrips(inTx, func(ctx context.Context, tx tx) error { return execute(ctx, tx, withdraw, 1) })
						plan := w.roundTrips(inTx, func(ctx context.Context, tx tx) error {
							planned++
							return w.payouts.Plan(ctx, tx, &yekbar.Message{OrderingKey: key, Payload: []byte("1")})
						})
						if plan != statement {
							t.Errorf("in %s transaction, Plan with the ordering key %q takes %d round trips, and a statement %d", name, key, plan, statement)
						}
					}
				}

				w.wantRows("yekbar.held_messages", planned)
				if c.links {
					w.wantRows("yekbar.message_links WHERE kind = 'effect'", planned)
					w.wantRows("yekbar.message_links WHERE kind = 'claim-key'", planned/2)
				}
			})
		})
	}
}

// With pgxstore, outbox messages wait in the transaction. They travel together with Plan.
func TestWaitingMessagesTravelWithPlan(t *testing.T) {
	t.Parallel()
	for name, url := range map[string]func(testing.TB) string{"direct": servers.PostgreSQL, "PgBouncer": servers.PgBouncer} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := openWallet(t, walletConfig{client: "pgxstore", url: url(t), pooled: name == "PgBouncer"})

			runs := 0
			got := w.roundTrips(w.inTx, func(ctx context.Context, tx tx) error {
				runs++
				return errors.Join(
					w.outbox.Add(ctx, tx, &yekbar.Message{Topic: "audit"}),
					w.outbox.AddOrdered(ctx, tx, &yekbar.Message{Topic: "balances", OrderingKey: "account-1"}),
					w.payouts.Plan(ctx, tx, &yekbar.Message{OrderingKey: "account-1"}),
				)
			})
			if got != 1 {
				t.Errorf("two outbox messages and Plan take %d round trips, want 1", got)
			}
			w.wantRows("yekbar.outbox_messages", 2*runs)
			w.wantRows("yekbar.held_messages", runs)
		})
	}
}

type runsTx func(context.Context, func(context.Context, tx) error) error

// roundTrips runs fn in two transactions, and returns its round trips in the second one. The first
// one prepares the statements.
func (w *wallet) roundTrips(inTx runsTx, fn func(context.Context, tx) error) (n int64) {
	w.Helper()
	for range 2 {
		w.must(inTx(w.Context(), func(ctx context.Context, tx tx) error {
			before := w.counter.Count()
			err := fn(ctx, tx)
			n = w.counter.Count() - before
			return err
		}))
	}
	return n
}

// Plan limits its own wait by lock_timeout. Afterwards the handler has its own limit again,
// whether the effect was new, a repeat, or a conflict. Only a new effect gets rows.
func TestPlanKeepsTheHandlersLockTimeout(t *testing.T) {
	t.Parallel()
	eachWallet(t, walletConfig{links: true}, func(t *testing.T, w *wallet) {
		w.must(w.ownTx(t.Context(), func(ctx context.Context, tx tx) error {
			if err := execute(ctx, tx, "SET LOCAL lock_timeout = '77s'"); err != nil {
				return err
			}

			for i, amount := range []string{"10", "10", "20"} {
				err := w.payouts.Plan(ctx, tx, &yekbar.Message{ID: "p-1", OrderingKey: "account-1", Payload: []byte(amount)})
				conflict := errors.As(err, new(*yekbar.ConflictError))
				if conflict != (amount == "20") || (err != nil && !conflict) {
					return fmt.Errorf("call %d of Plan, with the amount %s, has the wrong result: %w", i+1, amount, err)
				}

				if err := execute(ctx, tx, "SELECT 1 / (current_setting('lock_timeout') = '77s')::integer"); err != nil {
					return fmt.Errorf("call %d of Plan has changed lock_timeout: %w", i+1, err)
				}
			}
			return nil
		}))
		w.wantRows("yekbar.held_messages WHERE payload = '10'", 1)
		w.wantRows("yekbar.message_links", 2) // for its cause, and for its key
	})
}

// ClaimWait limits the wait for the same effect, but not the wait for the same ordering key.
func TestPlanWaitsForItsOrderingKeyBeyondClaimWait(t *testing.T) {
	t.Parallel()
	eachWallet(t, walletConfig{connections: 2, claimWait: time.Millisecond}, func(t *testing.T, w *wallet) {
		plan := func(id string) func(context.Context, tx) error {
			return func(ctx context.Context, tx tx) error {
				return w.payouts.Plan(ctx, tx, &yekbar.Message{ID: id, OrderingKey: "account-1"})
			}
		}
		const waitingLong = `SELECT count(*) FROM pg_stat_activity
WHERE datname = current_database() AND wait_event = 'advisory' AND query_start < now() - interval '100 ms'`

		other := make(chan error, 1)
		w.must(w.ownTx(t.Context(), func(ctx context.Context, tx tx) error {
			w.must(plan("first")(ctx, tx))
			go func() { other <- w.ownTx(ctx, plan("third")) }()
			await.True(t, patience, "the other transaction waits or ends", func() bool { return len(other) > 0 || w.number(waitingLong) > 0 })
			return plan("second")(ctx, tx)
		}))
		w.must(<-other)

		var order string
		w.must(w.admin.QueryRowContext(t.Context(), "SELECT string_agg(event_id, ' ' ORDER BY position) FROM yekbar.held_messages").Scan(&order))
		if want := "first second third"; order != want {
			t.Errorf("the effects have the order %q, want %q", order, want)
		}
	})
}

// One statement writes the claim, the effect and its link. Its error names the table that has
// refused a row, and doesn't blame the message.
func TestPlanNamesTheTableThatRefuses(t *testing.T) {
	t.Parallel()
	tables := []string{"processed_messages", "held_messages", "message_links"}
	eachWallet(t, walletConfig{links: true}, func(t *testing.T, w *wallet) {
		for _, table := range tables {
			w.exec("ALTER TABLE yekbar." + table + " ADD CONSTRAINT odd CHECK (false)")
			err := w.ownTx(t.Context(), func(ctx context.Context, tx tx) error { return w.payouts.Plan(ctx, tx, &yekbar.Message{}) })
			want := `own table "yekbar"."` + table + `" is not as Yekbar made it`
			if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), want) {
				t.Errorf("the error is %v, want ErrEnvironment and %q", err, want)
			}
			w.exec("ALTER TABLE yekbar." + table + " DROP CONSTRAINT odd")
		}

		for _, table := range tables {
			w.wantRows("yekbar."+table, 0)
		}
	})
}
