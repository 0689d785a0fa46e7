// Consumer is a service as it runs in production: it takes stock in PostgreSQL for orders
// from NATS, with traces, metrics and probes. README.md says how to run it.
package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/otelyekbar"
	"github.com/yekbar-go/yekbar/otelyekbar/promyekbar"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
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

	flush, err := setUpTraces(ctx)
	if err != nil {
		return err
	}
	defer flush()

	telemetry, err := promyekbar.New(otelyekbar.Config{System: "nats"})
	if err != nil {
		return err
	}

	pool, err := pgxstore.Open(ctx, databaseURL)
	if err != nil {
		return err
	}
	defer pool.Close()
	store := pgxstore.New(pool, pgxstore.Config{})
	app := service.New(store, service.Config{Observer: telemetry})
	if err := app.AwaitDatabase(ctx); err != nil {
		return err
	}
	if err := store.Migrate(ctx); err != nil {
		return err
	}
	if _, err := pool.Exec(ctx, tables); err != nil {
		return err
	}

	// The streams keep messages for less time than the consumer keeps claims, which is 30 days.
	const ensure = "?ensure=true&stream_max_age=168h&stream_subjects="
	source := service.OpenSource(ctx, app, natsbroker.OpenSource, natsURL+"/ORDERS/inventory"+ensure+"orders.>")
	stock := service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, natsURL+"/STOCK"+ensure+"stock.>")
	others := service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, natsURL) // for placeOrder

	box := app.Outbox(others, outbox.RelayConfig{Routes: []outbox.Route{{Pattern: "stock.>", To: stock}}})
	app.Consume("inventory", source, yekbar.JSON(inventory{box}.takeStock), yekbar.Config{
		Scope: yekbar.ScopeTopic, // the stream has several subjects
	})

	mux := http.NewServeMux()
	mux.Handle("GET /metrics", telemetry)
	app.ServeProbes(&http.Server{Addr: cmp.Or(os.Getenv("LISTEN"), "127.0.0.1:8080"), Handler: mux, ReadTimeout: 10 * time.Second})

	mux.Handle("POST /orders/{id}", otelhttp.NewHandler(placeOrder(store, box), "POST /orders/{id}",
		otelhttp.WithMeterProvider(telemetry.MeterProvider())))
	return app.Run(ctx)
}
