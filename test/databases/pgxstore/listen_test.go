package pgxstore_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// docs/production/database-access.md advises BeforeConnect for a password that changes.
func TestThePoolAndTheListenerLogInThroughBeforeConnect(t *testing.T) {
	t.Parallel()
	config := must(pgxpool.ParseConfig(servers.PostgreSQL(t)))(t)
	current := config.ConnConfig.Password
	config.ConnConfig.Password = "expired"
	config.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
		c.Password = current
		return nil
	}
	pgxstore.Guard(config)

	pool := must(pgxpool.NewWithConfig(t.Context(), config))(t)
	defer pool.Close()
	store := pgxstore.New(pool, pgxstore.Config{})
	if err := store.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}

	// Listen calls its function as soon as it listens.
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	if err := whole.Backend(store).OutboxQueue().(outboxtable.Listener).Listen(ctx, stop); ctx.Err() == nil {
		t.Errorf("Listen has ended before it listened: %v", err)
	}
}
