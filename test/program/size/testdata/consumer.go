package main

import (
	"context"
	"database/sql"
	"log"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

func init() {
	ctx, store := context.Background(), sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{})
	queues, _ := sqlbroker.New(db, schema.PostgreSQL, sqlbroker.Config{})
	source, _ := sqlbroker.NewSource(ctx, queues, sqlbroker.SourceConfig{})
	handle := yekbar.JSON(func(context.Context, *sql.Tx, *yekbar.Message, string) error { return nil })
	consumer, _ := yekbar.NewConsumer("inventory", store, handle, yekbar.Config{})
	w, _ := worker.New(source, consumer, worker.Config{})
	log.Print(store.Migrate(ctx), w.Run(ctx))
}
