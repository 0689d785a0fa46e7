package consume_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The test waits for the default timeout.
func TestTenants(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/tenants.md"))
	ctx := t.Context()

	// A transaction that stays open blocks the orders of one shop.
	shop.Exec(`INSERT INTO stock VALUES ('coffee', 50)`)
	importer := must.Get(pgx.Connect(ctx, shop.Database))
	defer importer.Close(ctx)
	must.Get(importer.Exec(ctx, `BEGIN; SELECT FROM stock WHERE sku = 'coffee' FOR UPDATE`))

	var notified atomic.Bool
	notifyShop := func(context.Context, *effect.Call) ([]byte, error) {
		notified.Store(true)
		return nil, nil
	}

	app, source := shop.Service()
	config := yekbar.Config{Tenant: yekbar.FromJSON("shop_id")}
	app.Consume("inventory", source, yekbar.JSON(takeStock), config)
	notices := app.Effect("notices", notifyShop, nil, effect.Config{
		Consumer: yekbar.Config{Tenant: yekbar.FromJSON("shop_id")},
	})
	shop.Start(app)

	shop.Send("order-2", `{"shop_id": "acme", "sku": "coffee", "units": 2}`)
	shop.Send("order-3", `{"shop_id": "bazaar", "sku": "tea", "units": 2}`)
	shop.AwaitNumber(teaUnits, 98)
	await.True(t, time.Minute, "the blocked shop is slow", func() bool {
		return strings.Contains(shop.Log.String(), "the tenant of this message is slow")
	})

	must.Succeed(t, shop.Store.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		return notices.PlanJSON(ctx, tx, "notice-1", map[string]string{"shop_id": "bazaar"})
	}))
	await.True(t, 2*time.Minute, "the shop is notified", notified.Load)
}
