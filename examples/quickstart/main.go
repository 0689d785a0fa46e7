// Quickstart is a whole shop in one file, without a server to install. Orders come over
// HTTP. A message about each leaves through the outbox, and a consumer takes the stock.
package main

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	_ "modernc.org/sqlite"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

const tables = `
	CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, sku TEXT NOT NULL);
	CREATE TABLE IF NOT EXISTS stock (sku TEXT PRIMARY KEY, units INTEGER NOT NULL);
	INSERT OR IGNORE INTO stock VALUES ('tea', 100)`

type order struct {
	SKU string `json:"sku"`
}

type shop struct {
	db  *sql.DB
	box *outbox.Outbox[*sql.Tx]
}

// placeOrder takes effect once for each Idempotency-Key. The message is published only if
// the order is committed.
func (s shop) placeOrder(w http.ResponseWriter, r *http.Request, tx *sql.Tx) error {
	sku := r.FormValue("sku")
	var id int
	err := tx.QueryRowContext(r.Context(), `INSERT INTO orders (sku) SELECT sku FROM stock WHERE sku = ? RETURNING id`, sku).Scan(&id)
	if errors.Is(err, sql.ErrNoRows) {
		http.Error(w, "no such article; try sku=tea", http.StatusBadRequest)
		return nil
	} else if err != nil {
		return err
	}
	if err := s.box.AddJSON(r.Context(), tx, "orders", "", order{sku}); err != nil {
		return err
	}
	_, err = fmt.Fprintln(w, "order", id)
	return err
}

// takeStock takes effect once for each message.
func takeStock(ctx context.Context, tx *sql.Tx, _ *yekbar.Message, o order) error {
	_, err := tx.ExecContext(ctx, `UPDATE stock SET units = units - 1 WHERE sku = ?`, o.SKU)
	return err
}

func (s shop) showStock(w http.ResponseWriter, r *http.Request) {
	var units int
	switch err := s.db.QueryRowContext(r.Context(), `SELECT units FROM stock WHERE sku = ?`, r.PathValue("sku")).Scan(&units); {
	case errors.Is(err, sql.ErrNoRows):
		http.NotFound(w, r)
	case err != nil:
		slog.Error("the stock can't be read", "error", err)
		w.WriteHeader(http.StatusServiceUnavailable)
	default:
		fmt.Fprintln(w, units) //nolint:errcheck // the client has gone
	}
}

func main() {
	address := flag.String("listen", "127.0.0.1:8080", "the address of the HTTP server")
	flag.Parse()
	if err := run(*address); err != nil {
		slog.Error("the shop has stopped", "error", err)
		os.Exit(1)
	}
}

func run(address string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	db, err := sqlstore.Open("sqlite", "shop.db?_pragma=busy_timeout(5000)")
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(1) // SQLite has one writer
	store := sqlstore.New(db, sqlstore.SQLite, sqlstore.Config{})
	if err := store.Migrate(ctx); err != nil {
		return err
	}
	if _, err := db.ExecContext(ctx, tables); err != nil {
		return err
	}

	// The broker is a table here. For NATS or Kafka, only source and publisher change.
	queue, err := sqlbroker.New(db, sqlstore.SQLite, sqlbroker.Config{})
	if err != nil {
		return err
	}
	app := service.New(store)
	source := app.Source(sqlbroker.NewSource(ctx, queue, sqlbroker.SourceConfig{Queue: "orders"}))
	publisher := app.Publisher(sqlbroker.NewPublisher(queue, sqlbroker.PublisherConfig{}))

	s := shop{db: db, box: app.Outbox(publisher)}
	app.Consume("inventory", source, yekbar.JSON(takeStock), yekbar.Config{Scope: yekbar.ScopeTopic})

	guest := func(*http.Request) string { return "guest" } // a real shop returns the user who is signed in
	mux := http.NewServeMux()
	mux.Handle("POST /orders", app.Keyed("shop", s.placeOrder, httpkey.Config{Caller: guest}))
	mux.HandleFunc("GET /stock/{sku}", s.showStock)
	app.Serve(&http.Server{Addr: address, Handler: mux, ReadTimeout: 10 * time.Second})
	return app.Run(ctx)
}
