// Vitess is a shop whose tenants are spread over the shards of Vitess. Each shard has its own
// topic, tables, consumer, relay and effects. This file has the plumbing, and shop.go the
// business. README.md says how to run it.
package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	routed, err := open("")
	if err != nil {
		return err
	}
	defer routed.Close()
	keyspace, err := sqlstore.OpenKeyspace(ctx, routed, "stock")
	if err != nil {
		return err
	}
	names, err := keyspace.Shards(ctx)
	if err != nil {
		return err
	}
	parts := []worker.Runner{api{keyspace}}
	for _, name := range names {
		parts = append(parts, shard{keyspace, name})
	}
	return worker.RunAll(ctx, parts...)
}

// open returns a pool for one shard. For "" it returns a pool whose statements Vitess routes.
func open(shard string) (*sql.DB, error) {
	c, err := mysql.ParseDSN(os.Getenv("VITESS_DSN"))
	if err != nil || c.DBName == "" {
		return nil, errors.New("set VITESS_DSN to USER:PASSWORD@tcp(HOST:PORT)/KEYSPACE")
	}
	if shard != "" {
		c.DBName += ":" + shard
	}
	db, err := sqlstore.Open("mysql", c.FormatDSN())
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(16) // by default, a shard allows all its clients 20 transactions
	db.SetMaxIdleConns(16)
	return db, nil
}

// A shard runs one service. A shard that is down holds up no other.
type shard struct {
	keyspace *sqlstore.Keyspace
	name     string
}

func (s shard) Run(ctx context.Context) error {
	db, err := open(s.name)
	if err != nil {
		return err
	}
	defer db.Close()
	store := sqlstore.New(db, sqlstore.MySQL, sqlstore.Config{})
	app := service.New(store, service.Config{Logger: slog.With("shard", s.name)})
	for { // the shard may be down, or fail over during the migration
		if err := app.AwaitDatabase(ctx); err != nil {
			return err
		}
		if err := store.Migrate(ctx); !errors.Is(err, yekbar.ErrUnavailable) {
			app.Check(err)
			break
		}
	}
	nats, payments := os.Getenv("NATS_URL"), effect.HTTP{URL: os.Getenv("PAYMENTS_URL"), Statuses: effect.Statuses{402: effect.AsAnswer}}
	app.Check(payments.Validate())
	from := service.OpenSource(ctx, app, natsbroker.OpenSource, nats+"/ORDERS_"+s.name+"/inventory"+ensure+topicOf(s.name))
	to := service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, nats+"/RESERVED"+ensure+"reserved")

	// With the scope, the claims of orders and charges begin with their tenant: see vschema.json.
	charges := effect.Config{Repeat: 23 * time.Hour, Consumer: yekbar.Config{Scope: tenantOf}}
	business := shop{
		box:     app.Outbox(to),
		charges: app.Effect("charge-card", payments.Do, effect.ThenJSON(paid), charges, worker.Config{Concurrency: 4}),
	}
	app.Consume("inventory", from, yekbar.JSON(business.takeStock), yekbar.Config{
		Scope: tenantOf,
		CheckTenant: func(ctx context.Context, m *yekbar.Message) error {
			return s.keyspace.Check(ctx, store, tenantOf(m))
		},
	}, worker.Config{Order: worker.Unordered, Concurrency: 8})
	return app.Run(ctx)
}

const ensure = "?ensure=true&stream_max_age=168h&stream_subjects="

func topicOf(shard string) string { return "orders." + shard }

// An api takes orders over HTTP. It stands for every producer.
type api struct{ keyspace *sqlstore.Keyspace }

func (a api) Run(ctx context.Context) error {
	to, err := natsbroker.OpenPublisher(ctx, os.Getenv("NATS_URL"))
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("PUT /tenants/{tenant}/orders/{id}", placeOrder(a.keyspace, to))
	server := &http.Server{Addr: cmp.Or(os.Getenv("LISTEN"), "127.0.0.1:8080"), Handler: mux, ReadTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err = <-failed:
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(grace), to.Close(grace))
}
