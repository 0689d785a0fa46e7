// Shop takes orders over HTTP, takes stock and charges cards. This file has the plumbing,
// and shop.go the business. README.md says how to run it.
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
	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/otelyekbar"
	"github.com/yekbar-go/yekbar/otelyekbar/promyekbar"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/worker"
)

//go:embed schema.sql
var schema string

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
	store, api, admin := pgxstore.New(pool, pgxstore.Config{}), http.NewServeMux(), http.NewServeMux()
	payments := effect.HTTP{URL: os.Getenv("PAYMENTS_URL"), Statuses: effect.Statuses{402: effect.AsAnswer}}

	app := service.New(store, service.Config{Observer: telemetry, ScalesToZero: os.Getenv("SCALES_TO_ZERO") == "true"})
	if err := app.AwaitDatabase(ctx); err != nil {
		return err
	}
	_, err = pool.Exec(ctx, schema)
	app.Check(errors.Join(err, store.Migrate(ctx), payments.Validate()))
	from := service.OpenSource(ctx, app, natsbroker.OpenSource, os.Getenv("NATS_URL")+"/ORDERS/inventory?ensure=true&stream_subjects=orders.>&stream_max_age=168h")
	to := service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, os.Getenv("NATS_URL"))
	s, _ := newShop(app, from, to, payments)

	api.Handle("POST /orders", app.Keyed("shop", s.placeOrder, httpkey.Config{Caller: customer}))
	api.Handle("POST /orders/{id}/cancel", app.Keyed("shop", s.cancelOrder, httpkey.Config{Caller: customer}))
	admin.Handle("GET /metrics", telemetry)
	admin.Handle("/console/", app.Console(console.Config{Name: "shop", User: viewer}))
	app.Serve(&http.Server{Addr: os.Getenv("LISTEN"), Handler: api, ReadTimeout: 10 * time.Second})
	app.ServeProbes(&http.Server{Addr: os.Getenv("ADMIN_LISTEN"), Handler: admin, ReadTimeout: 10 * time.Second})
	return app.Run(ctx)
}

// newShop also returns the consumer, for the test.
func newShop(app *service.Service[pgx.Tx], from broker.Source, to broker.Publisher, payments effect.HTTP) (*shop, *yekbar.Consumer[pgx.Tx]) {
	s := &shop{
		box:     app.Outbox(to),
		charges: app.Effect("charge-card", payments.Do, effect.ThenJSON(paid), effect.Config{Repeat: 23 * time.Hour}),
	}
	return s, app.Consume("inventory", from, yekbar.ByType(map[string]yekbar.Handler[pgx.Tx]{
		"orders.placed":    yekbar.JSON(s.takeStock),
		"orders.cancelled": yekbar.JSON(s.returnStock),
	}), yekbar.Config{Scope: yekbar.ScopeGlobal}, worker.Config{Order: worker.Unordered})
}

// viewer stands for the sign-in of operators. Everybody may look, and nobody may act.
func viewer(*http.Request) (console.User, bool) { return console.User{Name: "guest", View: true}, true }
