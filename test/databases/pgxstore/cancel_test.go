package pgxstore_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
)

// The caller's context is cancelled at random moments. Claim and change are
// always stored together, or not at all. If the error is that of the context,
// nothing is.
func TestPgxStoreCancelledAnyMoment(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	const rounds = 300
	const warmUp = 3
	var usual time.Duration // how long a message takes
	for i := range warmUp {
		began := time.Now()
		if _, err := applyWays["handler"](t.Context(), s, fmt.Sprintf("warm-up-%d", i)); err != nil {
			t.Fatal(err)
		}
		usual = time.Since(began)
	}
	stored, cancelled := warmUp, 0
	ways := []string{"handler", "queue", "statements"}
	for i := range rounds {
		way, id := ways[i%3], fmt.Sprintf("m-%d", i)
		ctx, cancel := context.WithCancel(t.Context())
		timer := time.AfterFunc(rand.N(2*usual), cancel)
		got, err := applyWays[way](ctx, s, id)
		timer.Stop()
		cancel()
		n := s.number("SELECT count(*) FROM yekbar.processed_messages WHERE message_id = $1", id)
		switch {
		case err == nil && got[0].Fresh && n == 1:
			stored++
		case errors.Is(err, context.Canceled) && !errors.Is(err, yekbar.ErrCommitUnknown) && n == 0:
			cancelled++
		default:
			t.Errorf("%s: %+v, %v, and %d claims", way, got, err, n)
		}
	}
	t.Logf("%d stored, %d cancelled", stored, cancelled)
	s.wantStored(stored)
}

// The context is cancelled in a handler's statement, in the statements of a
// StatementHandler, and between the handler and COMMIT.
func TestPgxStoreCancelledAtEachStep(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	cancelAsleep := func() (context.Context, context.CancelFunc) {
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			s.waitFor(sleepingBackends, 1)
			cancel()
		}()
		return ctx, cancel
	}
	for _, sql := range []string{"SELECT pg_sleep(60)", "UPDATE stock SET units = 0 WHERE pg_sleep(60) IS NOT NULL"} {
		for _, hide := range []bool{false, true} {
			ctx, cancel := cancelAsleep()
			_, err := s.store.Attempt(ctx, shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
				if _, err := tx.Exec(ctx, sql); !hide {
					return err
				}
				return nil
			})
			cancel()
			wantIs(t, err, context.Canceled)
			if errors.Is(err, yekbar.ErrUnavailable) {
				t.Errorf("a cancelled context is reported as an outage: %v", err)
			}
			s.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = current_database()")
			s.waitFor(sleepingBackends, 0)
		}
	}
	// Without a handler, the store asks the server to stop, and the server
	// confirms it.
	ctx, cancel := cancelAsleep()
	_, err := whole.SQLOf(s.store).AttemptStatements(ctx, shopClaim("m-1"), [][]yekbar.Statement{{{SQL: "SELECT pg_sleep(60)"}}})
	cancel()
	wantIs(t, err, context.Canceled)
	if errors.Is(err, yekbar.ErrCommitUnknown) {
		t.Error(err)
	}
	// Between the handler and COMMIT.
	ctx, cancel = context.WithCancel(t.Context())
	_, err = s.store.Attempt(ctx, shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
		err := takeOne(ctx, tx, nil)
		cancel()
		return err
	})
	wantIs(t, err, context.Canceled)
	s.wantStored(0)
}
