package pgxstore_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// There are more handlers than connections, and together they take longer than
// Timeout. No message fails for that. The same holds for StatementHandlers.
func TestPgxStoreMoreHandlersThanConnections(t *testing.T) {
	t.Parallel()
	s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) { c.MaxConns = 2 })
	config := yekbar.Config{Timeout: time.Second}
	handlers, err := yekbar.NewConsumer("handlers", s.store, func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
		_, err := tx.Exec(ctx, "SELECT pg_sleep(0.3)")
		return err
	}, config)
	if err != nil {
		t.Fatal(err)
	}
	statements, err := yekbar.NewStatementConsumer("statements", s.store, func(context.Context, *yekbar.Message) ([]yekbar.Statement, error) {
		return []yekbar.Statement{{SQL: "SELECT pg_sleep(0.3)"}}, nil
	}, config)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []*yekbar.Consumer[pgx.Tx]{handlers, statements} {
		var all sync.WaitGroup
		for i := range 8 {
			all.Go(func() {
				for try := 1; ; try++ {
					_, err := c.Process(t.Context(), &yekbar.Message{ID: fmt.Sprint(i)})
					if err == nil {
						return
					}
					if !errors.Is(err, yekbar.ErrUnavailable) || try == 20 { // an outage costs no attempt
						t.Errorf("%s: a healthy message failed: %v", c.Name(), err)
						return
					}
				}
			})
		}
		all.Wait()
	}

	for range 2 {
		conn, err := s.pool.Acquire(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(conn.Release)
	}
	_, err = statements.Process(t.Context(), &yekbar.Message{ID: "waits"})
	if busy := (*yekbar.BusyError)(nil); !errors.As(err, &busy) || busy.Connections != 2 || yekbar.CountsAsAttempt(err) {
		t.Errorf("with no free connection the error is %v, want a BusyError", err)
	}
}

// A handler asks the pool for a second connection while all are in use. The
// error says so, and doesn't blame the message.
func TestPgxStoreHandlersThatUseThePool(t *testing.T) {
	t.Parallel()
	s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) { c.MaxConns = 1 })
	c, err := yekbar.NewConsumer("pool", s.store, func(ctx context.Context, _ pgx.Tx, _ *yekbar.Message) error {
		return s.pool.Ping(ctx)
	}, yekbar.Config{Timeout: 500 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Process(t.Context(), &yekbar.Message{ID: "1"})
	if busy := (*yekbar.BusyError)(nil); !errors.As(err, &busy) || !busy.Handler || busy.Connections != 1 || yekbar.CountsAsAttempt(err) {
		t.Errorf("error %v, want a BusyError with Handler, which doesn't count as an attempt", err)
	}
}

// The same message arrives five times at once, and the pool has one connection.
// It takes effect once.
func TestPgxStoreOneConnectionFiveWaiters(t *testing.T) {
	t.Parallel()
	for way, apply := range applyWays {
		s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) { c.MaxConns = 1 })
		var all sync.WaitGroup
		for range 5 {
			all.Go(func() {
				if _, err := apply(t.Context(), s, "m-1"); err != nil {
					t.Errorf("%s: %v", way, err)
				}
			})
		}
		all.Wait()
		s.wantStored(1)
	}
}

// When a message fails, the store keeps the connection.
func TestPgxStoreFailureKeepsTheConnection(t *testing.T) {
	eachMode(t, func(t *testing.T, s *shop) {
		fail := []yekbar.Statement{{SQL: "INSERT INTO stock VALUES ('tea', 1)"}}
		for range 3 {
			_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
				_, err := tx.Exec(ctx, fail[0].SQL)
				return err
			})
			if err == nil {
				t.Error("no error")
			}
			if _, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
				return pgxstore.Queue(ctx, tx, fail[0])
			}); err == nil {
				t.Error("queued: no error")
			}
			if _, err := whole.SQLOf(s.store).AttemptStatements(t.Context(), shopClaim("m-1"), [][]yekbar.Statement{fail}); err == nil {
				t.Error("statements: no error")
			}
			for way, apply := range applyWays { // the first time new, then duplicates
				if way == withNextClaim { // which keeps the connection for a message that never comes
					continue
				}
				if _, err := apply(t.Context(), s, "m-2"); err != nil {
					t.Error(err)
				}
			}
		}
		if n := s.pool.Stat().NewConnsCount(); n != 1 {
			t.Errorf("%d connections were opened, want 1", n)
		}
		s.wantStored(1)
	})
}

func TestPgxStoreUnreachable(t *testing.T) {
	t.Parallel()
	c, err := pgxpool.ParseConfig("postgres://clerk:s3cret@127.0.0.1:1/shop?connect_timeout=2")
	if err != nil {
		t.Fatal(err)
	}
	store := pgxstore.New(openPool(t, c), pgxstore.Config{})
	for name, run := range map[string]func() error{
		"Attempt": func() error { _, err := store.Attempt(t.Context(), shopClaim("m-1"), takeOne); return err },
		"Check":   func() error { return store.Check(t.Context()) },
		"Migrate": func() error { return store.Migrate(t.Context()) },
		"Hold": func() error {
			_, err := whole.Backend(store).Hold(t.Context(), heldTea(), storage.AnyVersion)
			return err
		},
	} {
		err := run()
		wantIs(t, err, yekbar.ErrUnavailable)
		if err != nil && strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s shows the password: %v", name, err)
		}
	}
	wrong := pgxstore.New(nil, pgxstore.Config{Schema: strings.Repeat("x", 64), Isolation: "chaos"})
	if err := whole.Backend(wrong).Validate(); err == nil ||
		!strings.Contains(err.Error(), "pool") || !strings.Contains(err.Error(), "Schema") || !strings.Contains(err.Error(), "Isolation") {
		t.Errorf("Validate: %v", err)
	}
}
