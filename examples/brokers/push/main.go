// This program takes stock in PostgreSQL for orders from a Redis list, once for each order.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// Order is the JSON payload of a message.
type Order struct {
	SKU   string `json:"sku"`
	Units int    `json:"units"`
}

// takeStock is the handler. If it returns nil, Yekbar commits tx.
func takeStock(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
	tag, err := tx.Exec(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2`, o.Units, o.SKU)
	if err != nil {
		return fmt.Errorf("take stock: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return fmt.Errorf("take stock: no product %q", o.SKU)
	}
	return nil
}

// receive passes each order to Yekbar. Replace it with the loop of your own client.
func receive(ctx context.Context, source *push.Source) error {
	options, err := redis.ParseURL(os.Getenv("REDIS_URL"))
	if err != nil {
		return yekbar.Permanent(errors.New("REDIS_URL is invalid")) // err may quote the password
	}

	// Fail soon if the server is silent. Yekbar reports the outage, and calls receive again.
	options.DialerRetries = 1
	options.MaxRetries = -1
	client := redis.NewClient(options)
	defer func() { _ = client.Close() }()

	for {
		// Wait for the first order, and leave it in the list.
		payload, err := client.BLMove(ctx, "orders", "orders", "LEFT", "LEFT", time.Second).Bytes()
		if errors.Is(err, redis.Nil) {
			continue
		} else if err != nil {
			return err
		}

		m := &yekbar.Message{Topic: "orders", Payload: payload}
		if err := source.Handle(ctx, push.Item{Message: m}); err != nil {
			return err
		}

		// The database has the order, so acknowledge it.
		if err := client.LRem(ctx, "orders", 1, payload).Err(); err != nil {
			return err
		}
	}
}

func main() {
	if err := run(); err != nil {
		slog.Error("the service has stopped", "error", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	pool, err := pgxstore.Open(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer pool.Close()

	store := pgxstore.New(pool, pgxstore.Config{})
	if err := store.Migrate(ctx); err != nil {
		return err
	}

	app := service.New(store)
	source := app.Source(push.New(push.Config{
		Subscription: "list orders",
		Loop:         receive,
		Redelivery:   7 * 24 * time.Hour, // your promise: no order stays in the list for longer
	}))
	config := yekbar.Config{ID: yekbar.FromJSON("event_id").ID}
	app.Consume("inventory", source, yekbar.JSON(takeStock), config)
	return app.Run(ctx)
}
