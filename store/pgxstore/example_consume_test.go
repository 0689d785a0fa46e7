package pgxstore_test

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A consumer books payments from JSON messages.
func Example_payments() {
	_ = runLedger // it needs a database and a broker
}

type Payment struct {
	Account string `json:"account"`
	Cents   int64  `json:"cents"`
}

func book(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, p Payment) error {
	if p.Account == "" {
		return yekbar.Permanent(errors.New("the account is missing"))
	}
	_, err := tx.Exec(ctx, `INSERT INTO ledger (account, cents) VALUES ($1, $2)`, p.Account, p.Cents)
	return err
}

func runLedger(ctx context.Context, store *pgxstore.Store, source broker.Source) error {
	consumer, err := yekbar.NewConsumer("ledger", store, yekbar.JSON(book), yekbar.Config{})
	if err != nil {
		return err
	}
	w, err := worker.New(source, consumer, worker.Config{})
	if err != nil {
		return err
	}
	return w.Run(ctx)
}
