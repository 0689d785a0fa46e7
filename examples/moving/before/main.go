// Before is a service without Yekbar. It handles one message at a time from a push consumer.
package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"google.golang.org/protobuf/proto"

	"github.com/yekbar-go/yekbar/examples/moving/pricing"
)

func main() {
	if err := run(); err != nil {
		slog.Error("the service has stopped", "error", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer pool.Close()

	db := database{pool}
	prices := pricing.New(db)
	handle := func(m *nats.Msg) error {
		var e pricing.PriceChanged
		if err := proto.Unmarshal(m.Data, &e); err != nil {
			return err
		}
		err := db.once(context.WithoutCancel(ctx), e.GetId(), func(ctx context.Context) error { return prices.Change(ctx, &e) })
		if err != nil {
			return err
		}
		return m.AckSync()
	}

	closed := make(chan struct{})
	nc, err := nats.Connect(os.Getenv("NATS_URL"), nats.ClosedHandler(func(*nats.Conn) { close(closed) }))
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := nc.JetStream()
	if err != nil {
		return err
	}
	_, err = js.Subscribe("", func(m *nats.Msg) {
		if err := handle(m); err != nil {
			slog.Error("a message has failed, and will come again", "error", err)
		}
	}, nats.Bind("PRICES", "pricing"), nats.ManualAck())
	if err != nil {
		return err
	}
	db.pruneUntilDone(ctx)
	err = nc.Drain()
	<-closed
	return err
}
