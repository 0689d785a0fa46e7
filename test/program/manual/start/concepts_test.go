package start_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

type order struct {
	SKU   string `json:"sku"`
	Units int    `json:"units"`
}

func takeStock(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o order) error {
	_, err := tx.Exec(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2`, o.Units, o.SKU)
	return err
}

func TestConcepts(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/start/concepts.md")
	shop := manual.NewShop(t, page)
	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock), worker.Config{Concurrency: 1})
	shop.Start(app)

	page.Run("go run ./send")
	page.Run("go run ./send")
	page.Await("psql")

	// One handler runs at a time, so both copies come before this order.
	shop.Send("order-2", `{"sku": "tea", "units": 10}`)
	shop.AwaitNumber(`SELECT units FROM stock`, 88)
}
