package pgxstore_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// If the server, or the session, has become read-only, the store closes the
// connection, and the next message gets another one. The connection stays if
// only the handler's transaction was read-only.
func TestPgxStoreLeavesAReadOnlyServer(t *testing.T) {
	t.Parallel()
	s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) { c.MaxConns = 1 })
	applied := 0
	for name, apply := range applyWays {
		if _, err := s.pool.Exec(t.Context(), "SET default_transaction_read_only = on"); err != nil {
			t.Fatal(err)
		}
		_, err := apply(t.Context(), s, name)
		if !errors.Is(err, yekbar.ErrUnavailable) || !errors.Is(err, yekbar.ErrEnvironment) {
			t.Errorf("%s, read-only: %v", name, err)
		}
		if _, err := apply(t.Context(), s, name); err != nil {
			t.Errorf("%s, the next message: %v", name, err)
		}
		applied++
	}
	s.wantStored(applied)

	opened := s.pool.Stat().NewConnsCount()
	for range 3 {
		_, err := s.store.Attempt(t.Context(), shopClaim("own"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
			if _, err := tx.Exec(ctx, "SET TRANSACTION READ ONLY"); err != nil {
				return err
			}
			return takeOne(ctx, tx, nil)
		})
		if !errors.Is(err, yekbar.ErrEnvironment) || errors.Is(err, yekbar.ErrUnavailable) {
			t.Errorf("a handler that made its own transaction read-only: %v", err)
		}
	}
	if n := s.pool.Stat().NewConnsCount(); n != opened {
		t.Errorf("%d connections were closed, want none", n-opened)
	}
	s.wantStored(applied)
}

// The methods of sqlstore over the same pool close such a connection too.
func TestPgxStoreOperatorLeavesAReadOnlyServer(t *testing.T) {
	t.Parallel()
	s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) { c.MaxConns = 1 })
	if _, err := s.pool.Exec(t.Context(), "SET default_transaction_read_only = on"); err != nil {
		t.Fatal(err)
	}
	positions := map[string]string{"0": "1"}
	if err := whole.Backend(s.store).SavePositions(t.Context(), "shop", positions); !errors.Is(err, yekbar.ErrUnavailable) {
		t.Errorf("read-only: %v", err)
	}
	if err := whole.Backend(s.store).SavePositions(t.Context(), "shop", positions); err != nil {
		t.Errorf("the next call: %v", err)
	}
}

// The statements that a worker sends between messages close such a connection
// too. There may be no message to apply, so nothing else would detect it.
func TestPgxStoreOwnStatementsLeaveAReadOnlyServer(t *testing.T) {
	t.Parallel()
	s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) { c.MaxConns = 1 })
	backend := whole.Backend(s.store)
	for name, write := range map[string]func(ctx context.Context) error{
		"TakeDue": func(ctx context.Context) error {
			_, err := backend.TakeDue(ctx, "shop", 1, time.Minute)
			return err
		},
		"Start": func(ctx context.Context) error {
			_, err := backend.Start(ctx, "shop", "m-1", time.Minute)
			return err
		},
		"ClearAttempts": func(ctx context.Context) error { return backend.ClearAttempts(ctx, "shop", "m-1") },
		"Settle": func(ctx context.Context) error {
			_, err := backend.OutboxQueue().Settle(ctx, []outboxtable.Settled{{Row: &outboxtable.Row{}, Sent: true}}, false)
			return err
		},
		"SavePositions": func(ctx context.Context) error {
			return backend.SavePositions(ctx, "shop", map[string]string{"orders": "1"})
		},
	} {
		if _, err := s.pool.Exec(t.Context(), "SET default_transaction_read_only = on"); err != nil {
			t.Fatal(err)
		}
		if err := write(t.Context()); !errors.Is(err, yekbar.ErrUnavailable) {
			t.Errorf("%s, read-only: %v", name, err)
		}
		if err := write(t.Context()); err != nil {
			t.Errorf("%s, the second call: %v", name, err)
		}
	}
}
