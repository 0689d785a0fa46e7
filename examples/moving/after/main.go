// After is the service of the folder before, moved to Yekbar by docs/develop/moving.md.
package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/examples/moving/pricing"
	"github.com/yekbar-go/yekbar/protoyekbar"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/worker"
)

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

	prices := pricing.New(pgxstore.Joining(pool))
	handler := protoyekbar.Handler(func(ctx context.Context, _ pgx.Tx, _ *yekbar.Message, e *pricing.PriceChanged) error {
		return prices.Change(ctx, e)
	})
	consumer, err := yekbar.NewConsumer("pricing", pgxstore.New(pool, pgxstore.Config{}), handler, yekbar.Config{
		ID:          protoyekbar.Field((*pricing.PriceChanged).GetId).ID,
		OrderingKey: protoyekbar.Field((*pricing.PriceChanged).GetSku),
		Fingerprint: protoyekbar.Fingerprint(),
	})
	if err != nil {
		return err
	}

	source, err := natsbroker.OpenSource(ctx, os.Getenv("NATS_URL")+"/PRICES/pricing-2?ensure=true&start_after=pricing&max_ack_pending=1&ack_wait=5s")
	if err != nil {
		return err
	}
	w, err := worker.New(source, consumer, worker.Config{Order: worker.ByKey, SingleProcess: true})
	if err != nil {
		return err
	}
	return w.Run(ctx)
}
