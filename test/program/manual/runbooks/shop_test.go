// Package runbooks_test causes the incident of each runbook, and follows the page to repair it.
package runbooks_test

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

const (
	oneTea     = `{"sku": "tea", "units": 1}`
	oneCoffee  = `{"sku": "coffee", "units": 1}` // the shop doesn't sell it at first
	notAnOrder = `{"sku": "tea", "units": "two"}`

	teaInStock = `SELECT units FROM stock WHERE sku = 'tea'`

	release = "v1.42.0"
)

// With these delays, a failing message is dead at once, or stays parked for the whole test.
var (
	noDelay   = yekbar.Backoff{Min: time.Millisecond, Max: time.Millisecond}
	longDelay = yekbar.Backoff{Min: 30 * time.Minute}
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

// startInventory runs the quickstart's consumer.
func startInventory(shop *manual.Shop, config worker.Config) (w *worker.Worker, stop func()) {
	config.Release = release
	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock), config)
	return app.Workers()[0], shop.Start(app)
}

// sendOrders sends the orders with the numbers from first to last.
func sendOrders(shop *manual.Shop, first, last int, payload string) {
	for n := first; n <= last; n++ {
		shop.Send(fmt.Sprint("order-", n), payload)
	}
}

func awaitDead(t *testing.T, w *worker.Worker, n int) {
	t.Helper()
	await.True(t, time.Minute, fmt.Sprint(n, " messages are dead"), func() bool { return w.Stats().SetAside == int64(n) })
}

func awaitDuplicates(t *testing.T, w *worker.Worker, n int64) {
	t.Helper()
	await.True(t, time.Minute, fmt.Sprint(n, " copies were duplicates"), func() bool { return w.Stats().Duplicates >= n })
}

// awaitLogged waits until the shop's log matches a pattern, and returns the pattern's last group.
func awaitLogged(t *testing.T, shop *manual.Shop, pattern string) string {
	t.Helper()
	line := regexp.MustCompile(pattern)
	var groups []string
	await.True(t, time.Minute, "the log has "+pattern, func() bool {
		groups = line.FindStringSubmatch(shop.Log.String())
		return groups != nil
	})
	return groups[len(groups)-1]
}

// manageNATS returns a client for the steps that an administrator of the broker takes.
func manageNATS(t *testing.T, shop *manual.Shop) jetstream.JetStream {
	conn := must.Get(nats.Connect(shop.NATS.URL()))
	t.Cleanup(conn.Close)
	return must.Get(jetstream.New(conn))
}
