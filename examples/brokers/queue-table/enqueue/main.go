// Enqueue publishes one test message to the queue table.
package main

import (
	"context"
	"errors"
	"log/slog"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

func main() {
	if err := send(context.Background(), os.Args[1:]); err != nil {
		slog.Error("the message was not sent", "error", err)
		os.Exit(1)
	}
}

func send(ctx context.Context, args []string) error {
	if len(args) != 2 {
		return errors.New("give two arguments: the message's ID, and its payload")
	}

	id, payload := args[0], []byte(args[1])

	db, err := sqlstore.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()
	queues, err := sqlbroker.New(db, schema.PostgreSQL, sqlbroker.Config{})
	if err != nil {
		return err
	}

	publisher, err := sqlbroker.NewPublisher(queues, sqlbroker.PublisherConfig{})
	if err != nil {
		return err
	}
	return publisher.Publish(ctx, []*yekbar.Message{{Topic: "orders", ID: id, Payload: payload}})
}
