package main

import (
	"context"
	"database/sql"
	"log"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

func init() {
	ctx, store := context.Background(), sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{})
	source, _ := push.New(push.Config{})
	handle := yekbar.JSON(func(context.Context, *sql.Tx, *yekbar.Message, string) error { return nil })
	consumer, _ := yekbar.NewConsumer("inventory", store, handle, yekbar.Config{})
	w, _ := worker.New(source, consumer, worker.Config{})
	log.Print(store.Migrate(ctx), w.Run(ctx), source.Handle(ctx, push.Item{}))
}
