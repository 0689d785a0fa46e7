package pubsub

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"cloud.google.com/go/pubsub/v2"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func Example() {
	var (
		client    *pubsub.Client  // from pubsub.NewClient
		store     *memstore.Store // or that of your database
		takeStock yekbar.Handler[*memstore.Tx]
	)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	app := service.New(store)
	app.Consume("inventory", app.Source(Pull(ctx, client, "inventory")), takeStock)
	app.Outbox(Publisher(client))
	if err := app.Run(ctx); err != nil {
		slog.Error("the service has ended", "error", err)
	}
}
