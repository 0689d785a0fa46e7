package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// There are more handlers than connections, and together they need longer than
// Config.Timeout. No message fails because of that.
func TestSQLStoreMoreHandlersThanConnections(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		db := d.Open(t, d.DSN(t), true)
		db.SetMaxOpenConns(2)
		store := sqlstore.New(db, d.Dialect, sqlstore.Config{})
		if err := store.Migrate(t.Context()); err != nil {
			t.Fatal(err)
		}
		slow := func(ctx context.Context, _ *sql.Tx, _ *yekbar.Message) error { return work(ctx, 300*time.Millisecond) }
		c, err := yekbar.NewConsumer("busy", store, slow, yekbar.Config{Timeout: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		for i := range 8 {
			all.Go(func() {
				m := &yekbar.Message{ID: fmt.Sprint(i)}
				for try := 1; ; try++ {
					_, err := c.Process(t.Context(), m)
					if err == nil {
						return
					}
					if !errors.Is(err, yekbar.ErrUnavailable) || try == 20 { // an outage costs no attempt
						t.Errorf("a healthy message failed: %v", err)
						return
					}
				}
			})
		}
		all.Wait()

		for range 2 {
			conn, err := db.Conn(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
		}
		_, err = c.Process(t.Context(), &yekbar.Message{ID: "waits"})
		if busy := (*yekbar.BusyError)(nil); !errors.As(err, &busy) || busy.Connections != 2 || yekbar.CountsAsAttempt(err) {
			t.Errorf("with no free connection the error is %v, want a BusyError", err)
		}
	})
}

// A handler needs a second connection, and the pool has none left. Its error
// says so, and counts as no attempt.
func TestSQLStoreHandlersThatUseThePool(t *testing.T) {
	t.Parallel()
	drivers.These(t, []string{"pgx", "mysql", "MySQL"}, func(t *testing.T, d drivers.Driver) {
		db := d.Open(t, d.DSN(t), true)
		db.SetMaxOpenConns(1)
		store := sqlstore.New(db, d.Dialect, sqlstore.Config{})
		if err := store.Migrate(t.Context()); err != nil {
			t.Fatal(err)
		}
		c, err := yekbar.NewConsumer("busy", store, func(ctx context.Context, _ *sql.Tx, _ *yekbar.Message) error {
			return db.PingContext(ctx)
		}, yekbar.Config{Timeout: 500 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Process(t.Context(), &yekbar.Message{ID: "1"})
		if busy := (*yekbar.BusyError)(nil); !errors.As(err, &busy) || !busy.Handler || busy.Connections != 1 || yekbar.CountsAsAttempt(err) {
			t.Errorf("error %v, want a BusyError with Handler set, which counts as no attempt", err)
		}
	})
}

// A poolHandler is a handler that can take a second connection from the pool.
type poolHandler func(ctx context.Context, second func(context.Context) error, m *yekbar.Message) error

// A smallPool returns a consumer over a pool of four connections. By default a
// worker runs sixteen handlers at once.
type smallPool func(t *testing.T, handler poolHandler, c yekbar.Config) worker.Processor

var smallPools = map[string]smallPool{
	"pgxstore": func(t *testing.T, handler poolHandler, c yekbar.Config) worker.Processor {
		t.Helper()
		pc, err := pgxpool.ParseConfig(servers.PostgreSQL(t))
		if err != nil {
			t.Fatal(err)
		}
		pc.MaxConns = 4
		pgxstore.Guard(pc)
		pool, err := pgxpool.NewWithConfig(t.Context(), pc)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(pool.Close)
		return consumerOf(t, pgxstore.New(pool, pgxstore.Config{}), func(ctx context.Context, _ pgx.Tx, m *yekbar.Message) error {
			return handler(ctx, pool.Ping, m)
		}, c)
	},
	"sqlstore": func(t *testing.T, handler poolHandler, c yekbar.Config) worker.Processor {
		t.Helper()
		store, db := drivers.Named(t, "pgx").Store(t, sqlstore.Config{})
		db.SetMaxOpenConns(4)
		return consumerOf(t, store, func(ctx context.Context, _ *sql.Tx, m *yekbar.Message) error {
			return handler(ctx, db.PingContext, m)
		}, c)
	},
}

// work waits as long as a handler needs.
func work(ctx context.Context, takes time.Duration) error {
	select {
	case <-time.After(takes):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func consumerOf[Tx any](t *testing.T, s yekbar.Store[Tx], h yekbar.Handler[Tx], c yekbar.Config) worker.Processor {
	t.Helper()
	if whole.SQLOf(s).Migrate(t.Context()) != nil {
		t.Fatal("the tables can't be made")
	}
	consumer, err := yekbar.NewConsumer("shop", s, h, c)
	if err != nil {
		t.Fatal(err)
	}
	return consumer
}

// A pool with too few connections counts as no attempt, whether handlers wait
// for their first connection or all of them wait for a second one. In the
// second case Health reports it. A handler that hangs by itself fails, however
// full the pool is.
func TestSmallPoolCostsNoAttempt(t *testing.T) {
	t.Parallel()
	const messages, timeout = 40, 600 * time.Millisecond
	slow := func(ctx context.Context, _ func(context.Context) error, _ *yekbar.Message) error {
		return work(ctx, timeout/3)
	}
	for _, c := range []struct {
		name     string
		handler  poolHandler
		dead     int64
		reported bool // by Health
	}{
		{"slow handlers", slow, 0, false},
		{"handlers that need a second connection", func(ctx context.Context, second func(context.Context) error, _ *yekbar.Message) error {
			return second(ctx)
		}, 0, true},
		{"one handler hangs", func(ctx context.Context, second func(context.Context) error, m *yekbar.Message) error {
			if m.ID == "7" {
				return work(ctx, time.Hour)
			}
			return slow(ctx, second, m)
		}, 1, false},
	} {
		for name, open := range smallPools {
			t.Run(c.name+", "+name, func(t *testing.T) {
				t.Parallel()
				b := membroker.New(membroker.Config{})
				w, err := worker.New(b.Source("orders"), open(t, c.handler, yekbar.Config{Timeout: timeout}), worker.Config{
					MaxAttempts: 3, Backoff: yekbar.Backoff{Min: 10 * time.Millisecond, Max: 50 * time.Millisecond}, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
				})
				if err != nil {
					t.Fatal(err)
				}
				for i := range messages {
					if err := b.Publisher().Publish(t.Context(), []*yekbar.Message{{ID: fmt.Sprint(i), Topic: "orders"}}); err != nil {
						t.Fatal(err)
					}
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				ended := make(chan error, 1)
				go func() { ended <- w.Run(ctx) }()
				reported := false
				for s := w.Stats(); s.Applied+s.SetAside < messages && ctx.Err() == nil; s = w.Stats() {
					busy := (*yekbar.BusyError)(nil)
					reported = reported || errors.As(w.Health(), &busy) && busy.Handler && busy.Connections == 4
					<-time.After(time.Millisecond)
				}
				cancel()
				if err := <-ended; err != nil {
					t.Error(err)
				}
				if s := w.Stats(); s.Applied != messages-c.dead || s.SetAside != c.dead {
					t.Errorf("%d messages took effect and %d are dead, want %d and %d", s.Applied, s.SetAside, messages-c.dead, c.dead)
				}
				if reported != c.reported {
					t.Errorf("Health reported handlers that wait for a second connection: %v, want %v", reported, c.reported)
				}
			})
		}
	}
}
