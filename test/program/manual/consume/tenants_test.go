package consume_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// The test waits for the default timeout, and then for the worker to store its figures.
func TestTenants(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	page := manual.Open(t, "docs/consume/tenants.md")
	shop := manual.NewShop(t, page)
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
	page.Shows("is slow", shop.Log)
	page.Await("yekbar status")

	must.Succeed(t, shop.Store.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		return notices.PlanJSON(ctx, tx, "notice-1", map[string]string{"shop_id": "bazaar"})
	}))
	await.True(t, 2*time.Minute, "the shop is notified", notified.Load)
}

func tenantService(ctx context.Context, tenant string, store *pgxstore.Store, natsURL string) *service.Service[pgx.Tx] {
	app := service.New(store)
	name := "inventory-" + tenant
	url := natsURL + "/TENANTS/" + name + "?ensure=true&stream_subjects=tenants.*&subjects=tenants." + tenant
	source := service.OpenSource(ctx, app, natsbroker.OpenSource, url)
	app.Consume(name, source, yekbar.JSON(takeStock))
	return app
}

func TestEachTenantHasItsOwnDatabase(t *testing.T) {
	t.Parallel()
	natsURL := servers.StartNATS(t, servers.Options{}).URL()
	acmePool, acmeStore := newStore(t)
	bazaarPool, bazaarStore := newStore(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	// Both tenants use the same ID, and send their order twice.
	publisher := must.Get(natsbroker.OpenPublisher(ctx, natsURL+"/TENANTS?ensure=true&stream_subjects=tenants.*&accept_repeats=true"))
	defer func() { must.Succeed(t, publisher.Close(t.Context())) }()
	for range 2 {
		must.Succeed(t, publisher.Publish(ctx, []*yekbar.Message{
			{Topic: "tenants.acme", ID: "order-1", Payload: []byte(twoTeas)},
			{Topic: "tenants.bazaar", ID: "order-1", Payload: []byte(`{"sku": "tea", "units": 5}`)},
		}))
	}

	acme := tenantService(ctx, "acme", acmeStore, natsURL)
	bazaar := tenantService(ctx, "bazaar", bazaarStore, natsURL)
	stopped := make(chan error, 1)
	go func() { stopped <- worker.RunAll(ctx, acme, bazaar) }()

	await.True(t, time.Minute, "each tenant's copy is a duplicate", func() bool {
		return acme.Workers()[0].Stats().Duplicates > 0 && bazaar.Workers()[0].Stats().Duplicates > 0
	})
	stop()
	must.Succeed(t, <-stopped)
	wantNumber(t, acmePool, teaUnits, 98)
	wantNumber(t, bazaarPool, teaUnits, 95)
}
