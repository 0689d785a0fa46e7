// Probed is the quickstart's program with the probes of docs/production/kubernetes.md, and the
// logger of docs/production/logs.md.
//
// It is a program of its own, so that a test can send it signals and read its standard error.
package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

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
	store := pgxstore.New(pool, pgxstore.Config{})

	logger := slog.New(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelInfo}))
	slog.SetDefault(logger)
	app := service.New(store, service.Config{Logger: logger, Release: os.Getenv("RELEASE")})

	if err := app.AwaitDatabase(ctx); err != nil {
		return err
	}
	if err := store.Migrate(ctx); err != nil {
		return err
	}

	url := os.Getenv("NATS_URL") + "/ORDERS/inventory?ensure=true&stream_subjects=orders&stream_max_age=168h"
	source := service.OpenSource(ctx, app, natsbroker.OpenSource, url)
	app.Consume("inventory", source, yekbar.JSON(takeStock))

	app.ServeProbes(&http.Server{Addr: os.Getenv("LISTEN"), ReadTimeout: 10 * time.Second})
	return app.Run(ctx)
}
