package pgxstore_test

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// The usual way: a service runs the consumer, and the handler writes through its argument tx.
func ExampleNew() {
	var source broker.Source // from your broker's adapter, such as natsbroker

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	pool, err := pgxstore.Open(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer pool.Close()

	store := pgxstore.New(pool, pgxstore.Config{})
	if err := store.Migrate(ctx); err != nil {
		fmt.Println(err)
		return
	}

	takeStock := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		_, err := tx.Exec(ctx, `UPDATE stock SET units = units - 1 WHERE sku = $1`, string(m.Payload))
		return err
	}

	app := service.New(store)
	app.Consume("inventory", source, takeStock)
	if err := app.Run(ctx); err != nil {
		fmt.Println(err)
	}
}

// A handler that doesn't need a statement's answer can send the statement together with COMMIT.
func ExampleQueue() {
	takeStock := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		return pgxstore.Queue(ctx, tx, yekbar.Statement{
			SQL:     `UPDATE stock SET units = units - 1 WHERE sku = $1`,
			Args:    []any{string(m.Payload)},
			MinRows: 1, // the message fails if the article is unknown
		})
	}

	_ = takeStock // give it to Consume, as in the example of New
}
