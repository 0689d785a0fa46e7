package pgxstore_test

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// Further uses of the outbox: in your own transaction, with routes, and for replies.
func Example_outboxUses() {
	_, _, _ = placeOrder, relayByTopic, newQuotes // need a database and a broker
}

func placeOrder(ctx context.Context, pool *pgxpool.Pool, box *outbox.Outbox[pgx.Tx], requestID string, order []byte) error {
	err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `INSERT INTO orders (body) VALUES ($1)`, order); err != nil {
			return err
		}
		return box.Add(ctx, tx, &yekbar.Message{ID: requestID, Topic: "orders.placed", Payload: order})
	})
	if err == nil {
		box.Nudge() // wakes the relays; without it they find the message by polling
	}
	return err
}

func relayByTopic(ctx context.Context, store *pgxstore.Store, orders, audit broker.Publisher) error {
	r, err := outbox.NewRelay(store, orders, outbox.RelayConfig{
		Routes: []outbox.Route{{Pattern: "audit.>", To: audit}},
	})
	if err != nil {
		return err
	}
	return r.Run(ctx)
}

func newQuotes(store *pgxstore.Store) (*outbox.Replier[pgx.Tx], error) {
	box, err := outbox.New(store, outbox.Config{})
	if err != nil {
		return nil, err
	}
	handle := func(ctx context.Context, tx pgx.Tx, request *yekbar.Message) ([]byte, error) {
		var price string
		err := tx.QueryRow(ctx, `SELECT price::text FROM articles WHERE sku = $1`, string(request.Payload)).Scan(&price)
		return []byte(price), err
	}
	reply := func(request *yekbar.Message, price []byte) *yekbar.Message {
		return &yekbar.Message{Topic: "quotes.answered", Subject: request.ID, Payload: price}
	}
	return outbox.NewReplier("quotes", store, handle, yekbar.Config{}, box, reply)
}
