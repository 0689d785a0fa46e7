package proof_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

// The workers in Go that yekbar verify tests. They use the tables of examples/verify.

var wrongWorkers = []wrongWorker{
	{"has no claim", "copies", "doesn't recognise"},
	{"has no claim", "lost-reply", "doesn't recognise"},
	{"acknowledges first", "kill-before-commit", "before the change is committed"},
	{"commits twice", "kill-after-commit", "separately"},
	{"looks first", "two-workers", "stores it later"},
	{"hides errors", "transient-error", "whose change has failed"},
	{"trusts any unique violation", "unique-violation", "every unique violation"},
}

// A wrongWorker names a check that must catch it, and a part of the likely mistake.
type wrongWorker struct{ kind, check, likely string }

type order struct {
	SKU   string
	Units int
}

func (o order) change() string {
	return fmt.Sprintf("UPDATE stock SET units = units - %d WHERE sku = '%s'", o.Units, o.SKU)
}

// work runs a worker. own has the style and the name of an ownWorker, or nothing.
func work(ctx context.Context, kind string, own []string) error {
	driver, dsn, claim := "pgx", os.Getenv("DATABASE_URL"), "INSERT INTO inbox VALUES ($1) ON CONFLICT DO NOTHING"
	if strings.HasPrefix(dsn, "mysql:") {
		driver, claim = "mysql", "INSERT IGNORE INTO inbox VALUES (?)"
		dsn = os.ExpandEnv("$DATABASE_USER:$DATABASE_PASSWORD@tcp($DATABASE_HOST:$DATABASE_PORT)/$DATABASE_NAME")
	}
	db, err := sqlstore.Open(driver, dsn)
	if err != nil {
		return err
	}
	for statement := range strings.FieldsFuncSeq(os.Getenv("AT_START"), func(r rune) bool { return r == ';' }) {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	byHand := handWritten{kind: kind, db: db, claim: claim, memory: new(sync.Map)}
	if len(own) > 0 {
		return ownWorker{byHand, own[1]}.run(ctx, own[0])
	}
	wait.For(ctx, durationOf("START_TAKES"))
	source, err := openSource(ctx, os.Getenv("SOURCE_URL"))
	switch {
	case err != nil:
		return err
	case strings.HasPrefix(kind, "stores first"):
		return poller{db: db, givesUp: kind != "stores first"}.run(ctx, source)
	case kind != "yekbar":
		return byHand.run(ctx, source)
	case driver == "mysql":
		return runYekbar(ctx, source, sqlstore.New(db, sqlstore.MariaDB, sqlstore.Config{}), (*sql.Tx).ExecContext)
	}
	pool, err := pgxstore.Open(ctx, dsn)
	if err != nil {
		return err
	}
	return runYekbar(ctx, source, pgxstore.New(pool, pgxstore.Config{}), pgx.Tx.Exec)
}

// durationOf returns the value of a variable that makes a worker slow, or 0.
func durationOf(variable string) time.Duration {
	d, _ := time.ParseDuration(os.Getenv(variable))
	return d
}

func openSource(ctx context.Context, url string) (broker.Source, error) {
	switch {
	case strings.HasPrefix(url, "kafka:"):
		return kafkabroker.OpenSource(ctx, url)
	case strings.HasPrefix(url, "amqp:"):
		return rabbitbroker.OpenSource(ctx, url)
	case strings.HasPrefix(url, "redis:"):
		return redisbroker.OpenSource(ctx, url)
	case strings.HasPrefix(url, "sqs+http:"):
		return sqsbroker.OpenSource(ctx, url)
	case strings.HasPrefix(url, "http:"):
		return webhook.OpenSource(ctx, url)
	}
	return natsbroker.OpenSource(ctx, url)
}

func runYekbar[Tx, Result any](ctx context.Context, source broker.Source, store yekbar.Store[Tx], exec func(Tx, context.Context, string, ...any) (Result, error)) error {
	if err := whole.SQLOf(store).Migrate(ctx); err != nil {
		return err
	}
	consumer, err := yekbar.NewConsumer("inventory", store, yekbar.JSON(func(ctx context.Context, tx Tx, _ *yekbar.Message, o order) error {
		_, err := exec(tx, ctx, o.change())
		return err
	}), yekbar.Config{})
	if err != nil {
		return err
	}
	w, err := worker.New(source, consumer, worker.Config{})
	if err != nil {
		return err
	}
	return w.Run(ctx)
}
