// Package recovery_test follows the pages on restores, repairs, scaling and local work.
package recovery_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// Order and takeStock are the quickstart's.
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

const (
	teaInStock   = `SELECT units FROM stock WHERE sku = 'tea'`
	waitingCalls = `SELECT count(*) FROM yekbar.held_messages WHERE consumer_name = 'charge-card'`
)

func tea(units int) string { return fmt.Sprintf(`{"sku": "tea", "units": %d}`, units) }

// A provider charges cards. It ignores idempotency keys, so each repeated call shows.
type provider struct {
	mu     sync.Mutex
	orders []string
}

func (p *provider) charge(_ context.Context, c *effect.Call) ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.orders = append(p.orders, string(c.Payload))
	return nil, nil
}

// wantCharged waits until no call is left, and wants one charge for each of the sorted orders.
func (p *provider) wantCharged(t *testing.T, shop *manual.Shop, orders string) {
	t.Helper()
	shop.AwaitNumber(waitingCalls, 0)

	p.mu.Lock()
	defer p.mu.Unlock()
	slices.Sort(p.orders)
	if got := strings.Join(p.orders, " "); got != orders {
		t.Errorf("the provider has charged %q, want %q", got, orders)
	}
}

// runRefused runs a service that must refuse to start, and logs its error as the quickstart does.
func runRefused(t *testing.T, shop *manual.Shop, app *service.Service[pgx.Tx]) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	err := app.Run(ctx)
	if err == nil {
		t.Fatal("the service has started")
	}
	shop.Log.Logger().Error("the service has stopped", "error", err)
}

// ageSignsOfLife makes it look as if the workers had stopped two minutes ago.
func ageSignsOfLife(shop *manual.Shop) {
	shop.Exec(`UPDATE yekbar.consumers SET watermark_called_at = watermark_called_at - interval '2 minutes'`)
	shop.Exec(`UPDATE yekbar.positions SET saved_at = saved_at - interval '2 minutes'`)
}
