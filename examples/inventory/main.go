// Inventory takes stock in PostgreSQL for orders from NATS, once for each order.
package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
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

	// The store keeps Yekbar's tables in your database. Migrate creates them.
	store := pgxstore.New(pool, pgxstore.Config{})
	if err := store.Migrate(ctx); err != nil {
		return err
	}

	// The source is the subscription "inventory" of the stream ORDERS. ensure=true creates both.
	url := os.Getenv("NATS_URL") + "/ORDERS/inventory?ensure=true&stream_subjects=orders&stream_max_age=168h"

	app := service.New(store)
	source := service.OpenSource(ctx, app, natsbroker.OpenSource, url)
	app.Consume("inventory", source, yekbar.JSON(takeStock))
	return app.Run(ctx)
}
