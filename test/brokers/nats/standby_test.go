package nats

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// TestWorkerOverAPromotedStandby loses COMMITs of messages that are acknowledged at the
// broker, as a failover to an asynchronous standby does. The worker must refuse to start.
// After yekbar rewind, each message must have taken effect once.
func TestWorkerOverAPromotedStandby(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	const before, lost = 100, 50
	primary := servers.StartPostgreSQL(t, servers.Options{})
	standby := servers.StartPostgreSQLStandby(t, primary, servers.Options{})
	url := primary.NewDatabase(t)
	s := newSubscription(t, servers.NATS(t), 2*time.Second)
	pool := openPool(t, url, nil)
	onPrimary := insertingConsumer(t, pool)
	if err := pgxstore.New(pool, pgxstore.Config{}).Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := pool.Exec(t.Context(), "CREATE TABLE taken (id text NOT NULL)"); err != nil {
		t.Fatal(err)
	}
	s.publish(t, before)
	s.consumeAll(t, onPrimary, worker.Config{})
	standby.CatchUp(t)
	standby.Cut(t)
	s.publish(t, before+lost) // the broker drops the first ones as repeats
	s.consumeAll(t, onPrimary, worker.Config{})
	if rows, ids := countTaken(t, pool); rows != before+lost || ids != before+lost {
		t.Fatalf("on the primary, %d messages took effect %d times", ids, rows)
	}
	if err := primary.Kill(); err != nil {
		t.Fatal(err)
	}
	standby.Promote(t)

	url = standby.Database(t, url)
	pool = openPool(t, url, nil)
	onStandby := insertingConsumer(t, pool)
	if rows, _ := countTaken(t, pool); rows != before {
		t.Fatalf("the standby has %d effects, and should have lost %d of %d", rows, lost, before+lost)
	}
	w, err := worker.New(s.source(t), onStandby, worker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Run(t.Context()); !errors.Is(err, yekbar.ErrBehindBroker) || !strings.Contains(err.Error(), "yekbar recover --reason") {
		t.Fatalf("Run returned %v", err)
	}
	saved, err := whole.Backend(pgxstore.New(pool, pgxstore.Config{})).Positions(t.Context(), "inventory")
	if err != nil {
		t.Fatal(err)
	}
	if at, want := saved[s.config.Stream], fmt.Sprint(before+1); at != want {
		t.Errorf("the standby has the position %q, want %s", at, want)
	}
	source := s.source(t)
	if err := source.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := source.Rewind(t.Context(), saved); err != nil { // as yekbar rewind does
		t.Fatal(err)
	}
	s.consumeAll(t, onStandby, worker.Config{})
	if rows, ids := countTaken(t, pool); rows != before+lost || ids != before+lost {
		t.Errorf("after the rewind, %d messages took effect %d times", ids, rows)
	}
}

// TestFailoverUnderARunningWorker does the same while the worker runs. It must notice by
// itself: it would soon save the broker's positions in the new database, and a later start
// would find nothing wrong.
func TestFailoverUnderARunningWorker(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	const before, lost, after = 100, 1, 20
	primary := servers.StartPostgreSQL(t, servers.Options{})
	standby := servers.StartPostgreSQLStandby(t, primary, servers.Options{})
	url := primary.NewDatabase(t)
	s := newSubscription(t, servers.NATS(t), 2*time.Second)
	var promoted atomic.Pointer[pgx.ConnConfig]
	pool := openPool(t, url, promoted.Load)
	store := pgxstore.New(pool, pgxstore.Config{})
	if err := store.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := pool.Exec(t.Context(), "CREATE TABLE taken (id text NOT NULL)"); err != nil {
		t.Fatal(err)
	}
	have := func(n int) func() bool {
		return func() bool { rows, _ := countTaken(t, pool); return rows == n }
	}

	w, err := worker.New(s.source(t), insertingConsumer(t, pool), worker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- w.Run(t.Context()) }()
	s.publish(t, before)
	await.True(t, 30*time.Second, "the first messages' position", func() bool {
		at, err := whole.Backend(store).Positions(t.Context(), "inventory")
		return err == nil && at[s.config.Stream] == fmt.Sprint(before+1)
	})
	standby.CatchUp(t)
	standby.Cut(t)
	s.publish(t, before+lost)
	await.True(t, 30*time.Second, "the messages that will be lost", have(before+lost))
	if err := primary.Kill(); err != nil {
		t.Fatal(err)
	}
	standby.Promote(t)
	there, err := pgx.ParseConfig(standby.Database(t, url))
	if err != nil {
		t.Fatal(err)
	}
	promoted.Store(there)
	s.publish(t, before+lost+after)
	select {
	case err := <-ended:
		if !errors.Is(err, yekbar.ErrBehindBroker) {
			t.Fatalf("Run returned %v", err)
		}
	case <-time.After(time.Minute):
		t.Fatal("the worker still runs, over a database that has lost messages")
	}
	saved, err := whole.Backend(store).Positions(t.Context(), "inventory")
	if err != nil {
		t.Fatal(err)
	}
	source := s.source(t)
	if err := errors.Join(source.Close(t.Context()), source.Rewind(t.Context(), saved)); err != nil { // as yekbar rewind does
		t.Fatal(err)
	}
	s.consumeAll(t, insertingConsumer(t, pool), worker.Config{})
	if rows, ids := countTaken(t, pool); rows != before+lost+after || ids != rows {
		t.Errorf("after the rewind, %d messages took effect %d times", ids, rows)
	}
}

// openPool opens a pool. Once elsewhere returns a configuration, new connections use it.
func openPool(t *testing.T, url string, elsewhere func() *pgx.ConnConfig) *pgxpool.Pool {
	t.Helper()
	c, err := pgxpool.ParseConfig(url)
	if err != nil {
		t.Fatal(err)
	}
	c.BeforeConnect = func(_ context.Context, cc *pgx.ConnConfig) error {
		if elsewhere != nil && elsewhere() != nil {
			*cc = *elsewhere().Copy()
		}
		return nil
	}
	pgxstore.Guard(c)
	pool, err := pgxpool.NewWithConfig(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return pool
}

// insertingConsumer returns a consumer that inserts each message's ID into taken.
func insertingConsumer(t *testing.T, pool *pgxpool.Pool) worker.Processor {
	t.Helper()
	c, err := yekbar.NewConsumer("inventory", pgxstore.New(pool, pgxstore.Config{}), func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		_, err := tx.Exec(ctx, "INSERT INTO taken VALUES ($1)", m.ID)
		return err
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// countTaken returns how many rows and how many different IDs the table has.
func countTaken(t *testing.T, pool *pgxpool.Pool) (rows, ids int) {
	t.Helper()
	if err := pool.QueryRow(t.Context(), "SELECT count(*), count(DISTINCT id) FROM taken").Scan(&rows, &ids); err != nil {
		t.Fatal(err)
	}
	return rows, ids
}
