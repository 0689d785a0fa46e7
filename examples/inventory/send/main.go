// Send publishes one test message to NATS.
package main

import (
	"context"
	"errors"
	"log/slog"
	"os"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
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

	// Without accept_repeats, NATS itself would drop a copy that comes within two minutes.
	publisher, err := natsbroker.OpenPublisher(ctx, os.Getenv("NATS_URL")+"?accept_repeats=true")
	if err != nil {
		return err
	}

	m := &yekbar.Message{Topic: "orders", ID: args[0], Payload: []byte(args[1])}
	err = publisher.Publish(ctx, []*yekbar.Message{m})
	return errors.Join(err, publisher.Close(ctx))
}
