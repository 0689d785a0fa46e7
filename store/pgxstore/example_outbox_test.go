package pgxstore_test

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// The outbox without the package service. Messages that a handler adds are published only
// if its transaction commits.
func Example_outbox() {
	_, _ = newAccept, relay // they need a database and a broker, like the tests in test/databases
}

func newAccept(store *pgxstore.Store) (yekbar.Handler[pgx.Tx], error) {
	box, err := outbox.New(store, outbox.Config{})
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		if err := takeStock(ctx, tx, m); err != nil {
			return err
		}
		return box.Add(ctx, tx, &yekbar.Message{Topic: "stock.taken", OrderingKey: string(m.Payload), Payload: m.Payload})
	}, nil
}

func relay(ctx context.Context, store *pgxstore.Store, publisher broker.Publisher) error {
	r, err := outbox.NewRelay(store, publisher, outbox.RelayConfig{})
	if err != nil {
		return err
	}
	return r.Run(ctx)
}
