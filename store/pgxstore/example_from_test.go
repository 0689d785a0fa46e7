package pgxstore_test

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// The repository is built once. Handlers and other code call the same method.
func ExampleFrom() {
	_ = consumeSales // it needs a database, like the tests in test/databases/repositories
}

type Shelf struct{ pool *pgxpool.Pool }

func (s Shelf) Take(ctx context.Context, sku string) error {
	_, err := pgxstore.From(ctx, s.pool).Exec(ctx, `UPDATE stock SET units = units - 1 WHERE sku = $1`, sku)
	return err
}

func consumeSales(pool *pgxpool.Pool) (*yekbar.Consumer[pgx.Tx], error) {
	shelf, store := Shelf{pool}, pgxstore.New(pool, pgxstore.Config{})
	return yekbar.NewConsumer("inventory", store, func(ctx context.Context, _ pgx.Tx, m *yekbar.Message) error {
		return shelf.Take(ctx, string(m.Payload))
	}, yekbar.Config{})
}
