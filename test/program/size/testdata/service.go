package main

import (
	"context"
	"log"
	"net/http"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

func init() {
	ctx, store := context.Background(), sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{})
	app := service.New(store, service.Config{})
	app.Consume("inventory", app.Source(webhook.OpenSource(ctx, "")), nil, yekbar.Config{}, worker.Config{})
	box := app.Outbox(app.Publisher(webhook.OpenPublisher(ctx, "")), outbox.Config{}, outbox.RelayConfig{})
	charge := app.Effect("charge", nil, nil, effect.Config{}, worker.Config{})
	app.ServeProbes(&http.Server{Handler: app.Keyed("shop", nil, httpkey.Config{})})
	log.Print(store.Migrate(ctx), store.InstallOutboxSQL(ctx), box.Add, charge.Plan, app, app.Run(ctx))
}
