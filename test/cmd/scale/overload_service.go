package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

const (
	overloadedRole = "overloaded"
	ordersTopic    = "orders"
	webhookKey     = "only for this benchmark"

	// The table has no unique key on the number, so that a doubled message shows.
	appliedTable = "CREATE TABLE applied (id bigserial PRIMARY KEY, number bigint NOT NULL)"

	addedAtOnce = 10 // messages that one request adds to the outbox
)

// An overloadedConfig describes a service with one door. All else has Yekbar's defaults.
type overloadedConfig struct {
	Door      door
	URL       string // of the database, with the size of the pool and through the proxy
	DirectURL string // of the database, for the relay's receiver
	Broker    string
	Address   string
}

func runOverloaded(ctx context.Context, c overloadedConfig, _ <-chan string) error {
	pool, err := pgxstore.Open(ctx, c.URL)
	if err != nil {
		return err
	}
	store := pgxstore.New(pool, pgxstore.Config{})
	app := service.New(store, service.Config{})

	var handler http.Handler
	switch c.Door {
	case webhookDoor:
		source, err := webhook.New(webhook.Config{Topic: ordersTopic, Format: webhook.Stripe, Secrets: []string{webhookKey}})
		consumeOrders(app, app.Source(source, err))
		handler = source
	case pushDoor:
		handler = pushOrders(app, push.Config{Subscription: ordersTopic})
	case limitedPushDoor:
		handler = pushOrders(app, push.Config{Subscription: ordersTopic, MaxAttempts: 5, Counts: true, Lease: 12 * time.Second})
	case mqttDoor:
		consumeOrders(app, service.OpenSource(ctx, app, mqttbroker.OpenSource, c.Broker+"/"+ordersTopic+"?client_id=shop-1"))
	case keysDoor:
		handler = app.Keyed(ordersTopic, createOrder, httpkey.Config{Caller: httpkey.Anyone})
	case relayDoor:
		to := &receiver{url: c.DirectURL}
		app.Add(to)
		handler = addOrders(store, app.Outbox(&push.Publisher{Send: to.take}, outbox.Config{}, outbox.RelayConfig{}))
	}

	app.ServeProbes(&http.Server{Addr: c.Address, Handler: handler, ReadTimeout: 10 * time.Second})
	return app.Run(ctx)
}

func applyOrder(ctx context.Context, tx pgx.Tx, number string) error {
	_, err := tx.Exec(ctx, "INSERT INTO applied (number) VALUES ($1::text::bigint)", number)
	return err
}

func consumeOrders(app *service.Service[pgx.Tx], from broker.Source) {
	handle := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error { return applyOrder(ctx, tx, m.ID) }
	app.Consume(ordersTopic, from, handle, yekbar.Config{}, worker.Config{})
}

// numberOf returns the number of a request. The senders write it into this header for every door.
func numberOf(r *http.Request) string { return r.Header.Get("Idempotency-Key") }

func createOrder(w http.ResponseWriter, r *http.Request, tx pgx.Tx) error {
	w.WriteHeader(http.StatusNoContent)
	return applyOrder(r.Context(), tx, numberOf(r))
}

// pushOrders returns the endpoint of a broker that pushes each message in a request.
func pushOrders(app *service.Service[pgx.Tx], c push.Config) http.Handler {
	source, err := push.New(c)
	consumeOrders(app, app.Source(source, err))

	return answering(func(r *http.Request, body []byte) error {
		m := &yekbar.Message{ID: numberOf(r), Topic: ordersTopic, Payload: body}
		return source.Handle(r.Context(), push.Item{Message: m, Attempt: 1})
	})
}

// addOrders returns an endpoint whose transactions share the pool with the relay.
func addOrders(store *pgxstore.Store, box *outbox.Outbox[pgx.Tx]) http.Handler {
	return answering(func(r *http.Request, body []byte) error {
		first, err := strconv.Atoi(numberOf(r))
		if err != nil {
			return err
		}

		ms := make([]*yekbar.Message, addedAtOnce)
		for i := range ms {
			number := first + i
			ms[i] = &yekbar.Message{ID: strconv.Itoa(number), Topic: ordersTopic, OrderingKey: fmt.Sprint("customer", number%10_000), Payload: body}
		}
		return store.InTx(r.Context(), func(ctx context.Context, tx pgx.Tx) error { return box.Add(ctx, tx, ms...) })
	})
}

// answering returns a handler that answers 204 if serve succeeds, and otherwise 503.
func answering(serve func(r *http.Request, body []byte) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err == nil {
			err = serve(r, body)
		}
		if err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
}
