// Package develop_test follows the pages on databases, on tests, and on adding Yekbar to a service.
package develop_test

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// Order and takeStock are those of the quickstart.
type Order struct {
	SKU   string `json:"sku"`
	Units int    `json:"units"`
}

func takeStock(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
	tag, err := tx.Exec(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2`, o.Units, o.SKU)
	if err == nil && tag.RowsAffected() == 0 {
		return fmt.Errorf("no product %q", o.SKU)
	}
	return err
}

const (
	twoTeas   = `{"sku": "tea", "units": 2}`
	unitsLeft = "SELECT units FROM stock"
)

// wantAppliedOnce delivers a message twice to a handler that does nothing.
func wantAppliedOnce[Tx any](t *testing.T, store yekbar.Store[Tx]) {
	t.Helper()
	handler := func(context.Context, Tx, *yekbar.Message) error { return nil }
	consumer := must.Get(yekbar.NewConsumer("inventory", store, handler, yekbar.Config{}))

	for _, want := range []yekbar.Outcome{yekbar.Applied, yekbar.Duplicate} {
		result, err := consumer.Process(t.Context(), &yekbar.Message{ID: "order-1"})
		if err != nil || result.Outcome != want {
			t.Fatalf("got %v and the error %v, want %v", result.Outcome, err, want)
		}
	}
}
