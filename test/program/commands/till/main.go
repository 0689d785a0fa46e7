// Command till plans a charge for each order, under a random ID. Its call adds a line with
// the order to a file. It runs until its standard input ends.
//
//	till DRIVER DSN BROKER FILE
//
// Tests also build it with the release, so it uses nothing newer.
package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	_ "github.com/go-sql-driver/mysql" // registers a driver
	_ "github.com/jackc/pgx/v5/stdlib" // registers a driver

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

func main() {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // an error ends the input too
		stop()
	}()
	if err := run(ctx, os.Args[1], os.Args[2], os.Args[3], os.Args[4]); err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func run(ctx context.Context, driver, dsn, url, file string) error {
	dialect := sqlstore.PostgreSQL
	if driver == "mysql" {
		dialect = sqlstore.MariaDB
	}
	store := sqlstore.New(must(sqlstore.Open(driver, dsn)), dialect, sqlstore.Config{})
	calls := must(os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600))
	defer calls.Close()
	charges := must(effect.New("charge", store, func(_ context.Context, c *effect.Call) ([]byte, error) {
		_, err := fmt.Fprintf(calls, "%s\n", c.Payload)
		return nil, err
	}, nil, effect.Config{Repeat: time.Hour}))
	orders := must(yekbar.NewConsumer("inventory", store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		return charges.Plan(ctx, tx, &yekbar.Message{ID: rand.Text(), Payload: m.Payload})
	}, yekbar.Config{}))
	return worker.RunAll(ctx, must(worker.New(must(open(ctx, url)), orders, worker.Config{})), must(charges.Worker(worker.Config{})))
}

func open(ctx context.Context, url string) (broker.Source, error) {
	switch {
	case strings.HasPrefix(url, "kafka"):
		return kafkabroker.OpenSource(ctx, url)
	case strings.HasPrefix(url, "redis"):
		return redisbroker.OpenSource(ctx, url)
	}
	return natsbroker.OpenSource(ctx, url)
}
