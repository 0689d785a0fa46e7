// Consumer is a service as it runs in production: it takes stock in PostgreSQL for orders
// from NATS, with traces, metrics and probes. README.md says how to run it.
package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/otelyekbar"
	"github.com/yekbar-go/yekbar/outbox"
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
	databaseURL, natsURL := os.Getenv("DATABASE_URL"), strings.TrimSuffix(os.Getenv("NATS_URL"), "/")
	if databaseURL == "" || natsURL == "" {
		return errors.New("set DATABASE_URL (postgres://USER:PASSWORD@HOST:PORT/DB) and NATS_URL (nats://HOST:PORT)")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	flush, err := setUpOpenTelemetry(ctx)
	if err != nil {
		return err
	}
	defer flush()
	telemetry, err := otelyekbar.New(otelyekbar.Config{System: "nats"})
	if err != nil {
		return err
	}

	pool, err := pgxstore.Open(ctx, databaseURL)
	if err != nil {
		return err
	}
	defer pool.Close()
	store := pgxstore.New(pool, pgxstore.Config{})
	if err := store.Migrate(ctx); err != nil {
		return err
	}
	if _, err := pool.Exec(ctx, tables); err != nil {
		return err
	}

	if err := createStreams(ctx, natsURL); err != nil {
		return err
	}
	source, err := natsbroker.OpenSource(ctx, natsURL+"/ORDERS/inventory?ensure=true")
	if err != nil {
		return err
	}
	publisher, err := natsbroker.OpenPublisher(ctx, natsURL)
	if err != nil {
		return err
	}

	box, err := outbox.New(store, outbox.Config{OnAdd: telemetry.OnAdd})
	if err != nil {
		return err
	}
	relay, err := outbox.NewRelay(store, publisher, outbox.RelayConfig{Observer: telemetry})
	if err != nil {
		return err
	}
	consumer, err := yekbar.NewConsumer("inventory", store, yekbar.JSON(inventory{box}.takeStock), yekbar.Config{
		Scope:         yekbar.ScopeTopic, // the stream has several subjects
		RefuseOutside: true,
		Observer:      telemetry,
	})
	if err != nil {
		return err
	}
	w, err := worker.New(source, consumer, worker.Config{Observer: telemetry})
	if err != nil {
		return err
	}
	if _, err := telemetry.Watch(w); err != nil {
		return err
	}
	if _, err := telemetry.WatchOutbox(store); err != nil {
		return err
	}

	// The probes answer until the worker has finished its last messages.
	server, err := serve(cmp.Or(os.Getenv("LISTEN"), "127.0.0.1:8080"), w, placeOrder(store, box))
	if err != nil {
		return err
	}
	return errors.Join(worker.RunAll(ctx, w, relay), server.Close())
}

// createStreams creates the streams unless they exist. They keep messages for less time
// than the consumer keeps claims, which is 30 days.
func createStreams(ctx context.Context, url string) error {
	conn, err := natsbroker.Connect(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	const week = 7 * 24 * time.Hour
	if err := natsbroker.EnsureStream(ctx, js, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, MaxAge: week}); err != nil {
		return err
	}
	return natsbroker.EnsureStream(ctx, js, jetstream.StreamConfig{Name: "STOCK", Subjects: []string{"stock.>"}, MaxAge: week})
}
