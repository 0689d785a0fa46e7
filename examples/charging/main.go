// Charging bills the sessions of charging stations. This file has the wiring, and billing.go
// the business. README.md says how to run it.
package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/otelyekbar"
	"github.com/yekbar-go/yekbar/otelyekbar/promyekbar"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/worker"
)

//go:embed schema.sql
var schema string

// The stream also takes the service's own messages, so the subscription names its subject.
const subscription = "/CHARGING/billing?ensure=true&subjects=charging.events&stream_subjects=charging.>&stream_max_age=168h"

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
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
	telemetry, err := promyekbar.New(otelyekbar.Config{System: "nats"})
	if err != nil {
		return err
	}

	// With Links, support can find what a session's events have caused.
	store := pgxstore.New(pool, pgxstore.Config{Links: true})
	app := service.New(store, service.Config{Observer: telemetry})
	if err := app.AwaitDatabase(ctx); err != nil {
		return err
	}
	_, err = pool.Exec(ctx, schema)
	app.Check(errors.Join(err, store.Migrate(ctx)))

	from := service.OpenSource(ctx, app, natsbroker.OpenSource, os.Getenv("NATS_URL")+subscription)
	to := service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, os.Getenv("NATS_URL"))
	addBilling(app, from, to, os.Getenv("PAYMENTS_URL"))

	admin := http.NewServeMux()
	admin.Handle("GET /metrics", telemetry)
	app.ServeProbes(&http.Server{Addr: os.Getenv("ADMIN_LISTEN"), Handler: admin, ReadTimeout: 10 * time.Second})
	return app.Run(ctx)
}

// addBilling adds the parts to app. It returns the consumer, for the test.
func addBilling(app *service.Service[pgx.Tx], from broker.Source, to broker.Publisher, paymentsURL string) *yekbar.Consumer[pgx.Tx] {
	provider := effect.HTTP{URL: paymentsURL, Statuses: effect.Statuses{http.StatusPaymentRequired: effect.AsAnswer}}
	app.Check(provider.Validate())

	b := &billing{box: app.Outbox(to)}
	b.idle = app.Timer("idle", b.closeIdle)
	b.charges = app.Effect("charge-card", provider.Do, effect.ThenJSON(b.announce), effect.Config{Repeat: 23 * time.Hour})

	return app.Consume("billing", from, yekbar.ByType(map[string]yekbar.Handler[pgx.Tx]{
		"reading": yekbar.JSON(b.read),
		"stop":    yekbar.JSON(b.stop),
	}), yekbar.Config{ID: eventID}, worker.Config{Order: worker.Unordered})
}
