package worker_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/worker"
)

func TestTwoLockedConsumersStopNobodyElse(t *testing.T) {
	t.Parallel()
	const connections, update = 4, "UPDATE account SET n = n + 1"

	// lockAccount locks a row through another pool, until the result is called.
	lockAccount := func(t *testing.T, d drivers.Driver, dsn string) (unlock func() error) {
		db := must.Get(sql.Open(d.SQL, dsn))
		t.Cleanup(func() { db.Close() })
		must.Get(db.ExecContext(t.Context(), "CREATE TABLE account AS SELECT 1 AS n"))
		tx := must.Get(db.BeginTx(t.Context(), nil))
		must.Get(tx.ExecContext(t.Context(), update))
		return tx.Commit
	}

	t.Run("pgxstore", func(t *testing.T) {
		d := drivers.Named(t, "pgx")
		dsn := d.DSN(t)
		config := must.Get(pgxpool.ParseConfig(dsn))
		config.MaxConns = connections
		pgxstore.Guard(config)
		pool := must.Get(pgxpool.NewWithConfig(t.Context(), config))
		t.Cleanup(pool.Close)
		store := pgxstore.New(pool, pgxstore.Config{})
		must.Succeed(t, store.Migrate(t.Context()))

		newSite[pgx.Tx](t, store).wantOthersToGoOn(lockAccount(t, d, dsn), pool.Ping, func(ctx context.Context, tx any, _ *yekbar.Message) error {
			_, err := tx.(pgx.Tx).Exec(ctx, update)
			return err
		})
	})
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		if d.Dialect == sqlstore.SQLite {
			t.Skip("SQLite has one writer")
		}
		dsn := d.DSN(t)
		db := must.Get(sqlstore.Open(d.SQL, dsn))
		t.Cleanup(func() { db.Close() })
		db.SetMaxOpenConns(connections)
		store := sqlstore.New(db, d.Dialect, sqlstore.Config{})
		must.Succeed(t, store.Migrate(t.Context()))

		newSite[*sql.Tx](t, store).wantOthersToGoOn(lockAccount(t, d, dsn), db.PingContext, func(ctx context.Context, tx any, _ *yekbar.Message) error {
			_, err := tx.(*sql.Tx).ExecContext(ctx, update)
			return err
		})
	})
}

// wantOthersToGoOn runs a service in which two consumers wait for a lock, without a timeout that
// could free their connections. A third consumer, the relay and a request must get through.
func (s *site) wantOthersToGoOn(unlock func() error, request func(context.Context) error, locked yekbar.Handler[any]) {
	const n = 20
	app := service.New(s.store, service.Config{Logger: slog.New(slog.DiscardHandler)})
	box := app.Outbox(s.broker.Publisher(), outbox.Config{}, outbox.RelayConfig{})
	var waiting atomic.Int64
	wait := func(ctx context.Context, tx any, m *yekbar.Message) error {
		waiting.Add(1)
		return locked(ctx, tx, m)
	}
	send := func(ctx context.Context, tx any, _ *yekbar.Message) error {
		return box.Add(ctx, tx, &yekbar.Message{Topic: "sent"})
	}
	for topic, h := range map[string]yekbar.Handler[any]{"first": wait, "second": wait, "healthy": send} {
		app.Consume(topic, s.broker.Source(topic), h, yekbar.Config{Timeout: 10 * time.Minute}, worker.Config{})
	}
	ended := make(chan error)
	go func() { ended <- app.Run(s.Context()) }()
	s.Cleanup(func() { must.Succeed(s, <-ended) })
	s.await("the start", func() bool { return app.Ready() == nil })

	publish := func(topic string) {
		for i := range n {
			must.Succeed(s, s.broker.Publisher().Publish(s.Context(), []*yekbar.Message{{Topic: topic, ID: fmt.Sprint(topic, i)}}))
		}
	}
	publish("first")
	publish("second")
	s.await("the handlers that wait for the lock", func() bool { return waiting.Load() >= 3 })

	publish("healthy")
	s.await("the relay", func() bool { return s.broker.Counts("sent").Waiting == n })
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	must.Succeed(s, errors.Join(request(ctx), app.Ready(), unlock()))
	s.await("the locked consumers", func() bool { return s.broker.Counts("first").Acked+s.broker.Counts("second").Acked == 2*n })
}
