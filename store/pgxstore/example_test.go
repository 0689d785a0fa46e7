package pgxstore_test

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// The first consumer of the README. Each program writes its own takeStock; the
// rest is always the same.
func Example() {
	_ = run // it needs a database and a broker, like the tests in test/databases
}

func takeStock(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
	tag, err := tx.Exec(ctx, `UPDATE stock SET units = units - 1 WHERE sku = $1`, string(m.Payload))
	if err == nil && tag.RowsAffected() == 0 {
		return errors.New("no such product")
	}
	return err
}

func run(ctx context.Context, databaseURL string, source broker.Source) error {
	pool, err := pgxstore.Open(ctx, databaseURL)
	if err != nil {
		return err
	}
	defer pool.Close()

	store := pgxstore.New(pool, pgxstore.Config{})
	if err := store.Migrate(ctx); err != nil {
		return err
	}

	app := service.New(store)
	app.Consume("inventory", source, takeStock)
	return app.Run(ctx)
}
