package proof_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

type use = func(context.Context) error

func TestAHandlerThatUsesThePoolIsNoticed(t *testing.T) {
	t.Parallel()
	const query = "SELECT 'sec' = 'ret'"
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		store, db := d.Store(t, sqlstore.Config{})
		prepared := must.Get(db.Prepare(query))
		defer prepared.Close()
		checkOutside(t, store, map[string]use{
			"Exec":           func(ctx context.Context) error { _, err := db.ExecContext(ctx, query); return err },
			"Query":          func(ctx context.Context) error { return db.QueryRowContext(ctx, query).Scan(new(any)) },
			"prepared Exec":  func(ctx context.Context) error { _, err := prepared.ExecContext(ctx); return err },
			"prepared Query": func(ctx context.Context) error { return prepared.QueryRowContext(ctx).Scan(new(any)) },
			"Begin":          func(ctx context.Context) error { _, err := db.BeginTx(ctx, nil); return err }, // ends with ctx
		})
	})
	t.Run("pgxstore", func(t *testing.T) {
		pool := must.Get(pgxstore.Open(t.Context(), servers.PostgreSQL(t)))
		defer pool.Close()
		store := pgxstore.New(pool, pgxstore.Config{})
		if err := store.Migrate(t.Context()); err != nil {
			t.Fatal(err)
		}
		checkOutside(t, store, map[string]use{"Exec": func(ctx context.Context) error { _, err := pool.Exec(ctx, query); return err }})
	})
}

func checkOutside[Tx any](t *testing.T, store yekbar.Store[Tx], uses map[string]use) {
	for _, batch := range []bool{false, true} {
		// handle lets a new consumer process two messages.
		handle := func(ctx context.Context, c yekbar.Config, u use) error {
			consumer := must.Get(yekbar.NewConsumer("inventory", store, func(ctx context.Context, _ Tx, _ *yekbar.Message) error { return u(ctx) }, c))
			if batch {
				consumer = must.Get(yekbar.NewBatchConsumer("inventory", store, func(ctx context.Context, _ Tx, _ []*yekbar.Message) error { return u(ctx) }, c))
			}
			results := consumer.ProcessBatch(ctx, []*yekbar.Message{{ID: rand.Text()}, {ID: rand.Text()}})
			return errors.Join(results[0].Err, results[1].Err)
		}
		refuse := yekbar.Config{RefuseOutside: true}
		want := func(what string, want error, u use) {
			if err := handle(t.Context(), refuse, u); !errors.Is(err, want) {
				t.Errorf("%s, BatchHandler %v: got %v, want %v", what, batch, err, want)
			}
		}
		for name, u := range uses {
			want(name, yekbar.ErrOutside, u)
			want(name+" with a hidden error", yekbar.ErrOutside, func(ctx context.Context) error { _ = u(ctx); return nil })
			want(name+" on purpose", nil, func(ctx context.Context) error { return u(yekbar.Outside(ctx)) })
			var log bytes.Buffer
			err := handle(t.Context(), yekbar.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, u)
			if text := log.String(); err != nil || strings.Count(text, "WARN") != 1 || !strings.Contains(text, "outside_test.go") || strings.Contains(text, "'sec'") {
				t.Errorf("%s by default: %v; want one warning with the place and without the statement:\n%s", name, err, text)
			}
		}
		want("the store's own use", nil, func(ctx context.Context) error {
			_, statsErr := store.(outbox.Backend).OutboxQueue().Stats(ctx)
			_, countErr := store.(yekbar.HeldCounter).CountHeld(ctx, "inventory")
			return errors.Join(statsErr, countErr)
		})
		if store.Features().LockWait { // on SQLite a handler can't begin a second transaction
			want("a nested Process", nil, func(ctx context.Context) error {
				return handle(ctx, refuse, func(context.Context) error { return nil })
			})
			want("the pool in a nested Process", yekbar.ErrOutside, func(ctx context.Context) error { return handle(ctx, refuse, uses["Exec"]) })
		}
	}
}

// Without a guard the option would refuse nothing.
func TestRefuseOutsideNeedsAGuard(t *testing.T) {
	url, c := servers.PostgreSQL(t), yekbar.Config{RefuseOutside: true}
	pool := must.Get(pgxpool.New(t.Context(), url))
	defer pool.Close()
	_, pgxErr := yekbar.NewConsumer("inventory", pgxstore.New(pool, pgxstore.Config{}), nil, c)
	_, sqlErr := yekbar.NewConsumer("inventory", sqlstore.New(drivers.Named(t, "pgx").Open(t, url, false), sqlstore.PostgreSQL, sqlstore.Config{}), nil, c)
	if !strings.Contains(fmt.Sprint(pgxErr), "pgxstore.Open") || !strings.Contains(fmt.Sprint(sqlErr), "sqlstore.Open") {
		t.Errorf("the errors don't say how to add a guard:\n%v\n%v", pgxErr, sqlErr)
	}
}
