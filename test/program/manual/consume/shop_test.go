// Package consume_test follows the guides to consuming, and runs their code.
package consume_test

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// An App is the quickstart's service.
type App = *service.Service[pgx.Tx]

const (
	teaUnits    = `SELECT units FROM stock WHERE sku = 'tea'`
	coffeeUnits = `SELECT units FROM stock WHERE sku = 'coffee'`
	twoTeas     = `{"sku": "tea", "units": 2}`
)

type Order struct {
	SKU   string `json:"sku"`
	Units int    `json:"units"`
}

func takeStock(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
	tag, err := tx.Exec(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2`, o.Units, o.SKU)
	if err != nil {
		return fmt.Errorf("take stock: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return fmt.Errorf("take stock: no product %q", o.SKU)
	}
	return nil
}

// newStore returns the quickstart's database, for code that needs no broker.
func newStore(t *testing.T) (*pgxpool.Pool, *pgxstore.Store) {
	t.Helper()
	pool := must.Get(pgxstore.Open(t.Context(), drivers.MigratedPostgreSQL(t)))
	t.Cleanup(pool.Close)
	must.Get(pool.Exec(t.Context(), `CREATE TABLE stock (sku text PRIMARY KEY, units int NOT NULL)`))
	must.Get(pool.Exec(t.Context(), `INSERT INTO stock VALUES ('tea', 100)`))
	return pool, pgxstore.New(pool, pgxstore.Config{})
}

func message(id, payload string) *yekbar.Message {
	return &yekbar.Message{Topic: "orders", ID: id, Payload: []byte(payload)}
}

func typedMessage(id, kind, payload string) *yekbar.Message {
	m := message(id, payload)
	m.Type = kind
	return m
}

func wantOutcome(t *testing.T, c *yekbar.Consumer[pgx.Tx], m *yekbar.Message, want yekbar.Outcome) {
	t.Helper()
	if got, err := c.Process(t.Context(), m); err != nil || got.Outcome != want {
		t.Errorf("%s: message %q %s: got %v, %v; want %v", c.Name(), m.ID, m.Payload, got.Outcome, err, want)
	}
}

func wantPermanent(t *testing.T, c *yekbar.Consumer[pgx.Tx], m *yekbar.Message) {
	t.Helper()
	if _, err := c.Process(t.Context(), m); !yekbar.IsPermanent(err) {
		t.Errorf("%s: message %q %s: got %v, want a permanent error", c.Name(), m.ID, m.Payload, err)
	}
}

func wantNumber(t *testing.T, pool *pgxpool.Pool, query string, want int) {
	t.Helper()
	var got int
	if err := pool.QueryRow(t.Context(), query).Scan(&got); err != nil || got != want {
		t.Errorf("%s: got %d, %v; want %d", query, got, err, want)
	}
}
