package recovery_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func countSold(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
	_, err := tx.Exec(ctx, `INSERT INTO sold_2 (sku, units) VALUES ($1, $2)
		ON CONFLICT (sku) DO UPDATE SET units = sold_2.units + excluded.units`, o.SKU, o.Units)
	return err
}

func countSoldTwice(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
	_, err := tx.Exec(ctx, `UPDATE sold SET units = units + $2 WHERE sku = $1`, o.SKU, 2*o.Units)
	return err
}

func TestRebuild(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/runbooks/rebuild.md")
	shop := manual.NewShop(t, page)
	ctx, brokerURL := t.Context(), shop.NATS.URL()
	shop.Exec(`CREATE TABLE sold (sku text PRIMARY KEY, units int); INSERT INTO sold VALUES ('tea', 0)`)
	withSales := func() *service.Service[pgx.Tx] {
		app, source := shop.Service()
		app.Consume("sales", source, yekbar.JSON(countSoldTwice), yekbar.Config{}, worker.Config{})
		return app
	}

	stop := shop.Start(withSales())
	shop.Send("order-1", tea(1))
	shop.Send("order-2", tea(2))
	shop.Send("order-2", tea(2))
	shop.Send("order-3", tea(3))
	shop.AwaitNumber(`SELECT units FROM sold`, 12)
	stop()

	page.Run("psql")
	app := withSales()
	history := service.OpenSource(ctx, app, natsbroker.OpenSource,
		brokerURL+"/ORDERS/sales-2?ensure=true")
	config := yekbar.Config{Retention: yekbar.KeepForever} // as long as the broker keeps messages
	app.Consume("sales-2", history, yekbar.JSON(countSold), config, worker.Config{})
	shop.Start(app)

	// Once the count is 0, the new table must be right without further waiting.
	page.Await("psql")
	page.Run("yekbar dead causes")
	page.Run("psql")

	shop.Send("order-4", tea(4))
	shop.AwaitNumber(`SELECT units FROM sold_2`, 10)
}
