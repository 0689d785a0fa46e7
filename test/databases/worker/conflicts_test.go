package worker_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/worker"
)

// onPostgreSQL runs a test on both stores, each with one database. db is the test's own way
// to it. The store's sessions have a lock_timeout of a minute.
func onPostgreSQL(t *testing.T, test func(s *site, db *sql.DB)) {
	t.Parallel()
	d := drivers.Named(t, "pgx")
	open := func(t *testing.T) (dsn string, db *sql.DB) {
		t.Parallel()
		dsn = d.DSN(t)
		db = d.Open(t, dsn, false)
		must.Get(db.ExecContext(t.Context(), "CREATE TABLE stock AS SELECT id, 0 AS units FROM generate_series(0, 2) id"))
		return dsn + "&lock_timeout=1min", db
	}
	t.Run("pgxstore", func(t *testing.T) {
		dsn, db := open(t)
		pool := must.Get(pgxstore.Open(t.Context(), dsn))
		t.Cleanup(pool.Close)
		store := pgxstore.New(pool, pgxstore.Config{})
		must.Get(0, store.Migrate(t.Context()))
		test(newSite[pgx.Tx](t, store), db)
	})
	t.Run("sqlstore", func(t *testing.T) {
		dsn, db := open(t)
		store := sqlstore.New(d.Open(t, dsn, true), sqlstore.PostgreSQL, sqlstore.Config{})
		must.Get(0, store.Migrate(t.Context()))
		test(newSite[*sql.Tx](t, store), db)
	})
}

func exec(ctx context.Context, tx any, query string) (err error) {
	if p, ok := tx.(pgx.Tx); ok {
		_, err = p.Exec(ctx, query)
	} else {
		_, err = tx.(*sql.Tx).ExecContext(ctx, query)
	}
	return err
}

func showLockTimeout(ctx context.Context, tx any) (setting string, err error) {
	const query = "SHOW lock_timeout"
	if p, ok := tx.(pgx.Tx); ok {
		err = p.QueryRow(ctx, query).Scan(&setting)
	} else {
		err = tx.(*sql.Tx).QueryRowContext(ctx, query).Scan(&setting)
	}
	return setting, err
}

func take(row int) string { return fmt.Sprint("UPDATE stock SET units = units + 1 WHERE id = ", row) }

// attempt runs a transaction with n new claims.
func (s *site) attempt(n int, yield time.Duration, fn func(ctx context.Context, tx any) error) error {
	claims, name := make([]yekbar.Claim, n), rand.Text() // a new consumer reads the database's functions again
	for i := range claims {
		claims[i] = yekbar.Claim{Consumer: name, MessageID: fmt.Sprint("m-", i), Apart: true, Yield: yield}
	}
	_, err := s.store.Attempt(s.Context(), claims, func(ctx context.Context, tx any, _ []int) error { return fn(ctx, tx) })
	return err
}

func TestYieldLimitsOnlyItsBatch(t *testing.T) {
	onPostgreSQL(t, func(s *site, _ *sql.DB) {
		for _, c := range []struct {
			claims int
			yield  time.Duration
			want   string
		}{{2, 30 * time.Second, "30s"}, {1, 0, "1min"}, {2, 0, "1min"}, {2, time.Hour, "1min"}} {
			var got string
			err := s.attempt(c.claims, c.yield, func(ctx context.Context, tx any) (err error) {
				got, err = showLockTimeout(ctx, tx)
				return err
			})
			if err != nil || got != c.want {
				s.Errorf("%d claims with the Yield %v: lock_timeout is %q, and the error %v; want %q", c.claims, c.yield, got, err, c.want)
			}
		}
	})
}

// A batch that committed here would have left its change out.
func TestABatchCannotHideThatItYielded(t *testing.T) {
	onPostgreSQL(t, func(s *site, db *sql.DB) {
		other := must.Get(db.BeginTx(s.Context(), nil))
		defer func() { must.Get(0, other.Rollback()) }()
		must.Get(0, exec(s.Context(), other, take(1)))
		want := func(what string, fn func(ctx context.Context, tx any) error) {
			if err := s.attempt(2, 20*time.Millisecond, fn); !errors.Is(err, yekbar.ErrTransient) {
				s.Errorf("a batch with %s returned %v, want ErrTransient", what, err)
			}
		}
		want("a locked row", func(ctx context.Context, tx any) error { return exec(ctx, tx, take(1)) })
		want("a savepoint", func(ctx context.Context, tx any) error {
			must.Get(0, exec(ctx, tx, "SAVEPOINT optional"))
			_ = exec(ctx, tx, take(1)) // the handler goes on without it
			return exec(ctx, tx, "ROLLBACK TO optional")
		})
		must.Get(db.ExecContext(s.Context(), "CREATE FUNCTION careless() RETURNS void LANGUAGE plpgsql AS 'BEGIN "+take(1)+"; EXCEPTION WHEN OTHERS THEN NULL; END'"))
		want("a function that catches all errors", func(ctx context.Context, tx any) error {
			if p, ok := tx.(pgx.Tx); ok {
				return pgxstore.Queue(ctx, p, yekbar.Statement{SQL: "SELECT careless()"})
			}
			return exec(ctx, tx, "SELECT careless()")
		})
		if err := s.attempt(2, 30*time.Second, func(ctx context.Context, tx any) error { return exec(ctx, tx, take(2)) }); err != nil {
			s.Errorf("a batch that waits for no lock returned %v", err)
		}
	})
}

// Somebody else holds a row until a batch has given way. Each message has one attempt.
func TestAnAdaptiveBatchGivesWay(t *testing.T) {
	onPostgreSQL(t, func(s *site, db *sql.DB) {
		const n = 20
		other := must.Get(db.BeginTx(s.Context(), nil))
		must.Get(0, exec(s.Context(), other, "SELECT FROM stock WHERE id = 1 FOR UPDATE"))
		var gaveWay atomic.Bool
		s.work(func(ctx context.Context, tx any, _ *yekbar.Message) error {
			if limit, err := showLockTimeout(ctx, tx); err != nil || limit == "1min" {
				return errors.Join(err, exec(ctx, tx, take(0)))
			}
			err := exec(ctx, tx, take(1)) // in a batch
			if err != nil && !gaveWay.Swap(true) {
				must.Get(0, other.Rollback())
			}
			return err
		}, yekbar.Config{Retry: yekbar.Backoff{Tries: 1}}, worker.Config{Batch: worker.Adaptive, Concurrency: 1, MaxAttempts: 1})
		published := 0
		hasGivenWay := await.Within(time.Minute, func() bool {
			for waiting := published - s.broker.Counts("orders").Acked; waiting < n; waiting++ {
				s.publish(fmt.Sprint("m-", published), "")
				published++
			}
			return gaveWay.Load()
		})
		if !hasGivenWay {
			// Only quick messages get adaptive batches.
			must.Get(0, other.Rollback())
			s.Fatal(testrun.TimeLimit + "after a minute, no batch has given way")
		}

		s.awaitAcknowledged(published)
		var units int
		must.Get(0, db.QueryRowContext(s.Context(), "SELECT sum(units) FROM stock").Scan(&units))
		if units != published || len(s.held()) > 0 {
			s.Errorf("%d messages took %d units, and the database holds %q; want one unit each", published, units, s.held())
		}
	})
}
