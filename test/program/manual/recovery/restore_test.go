package recovery_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func TestRestore(t *testing.T) {
	t.Parallel()
	servers.Slot(t)
	page := manual.Open(t, "docs/runbooks/restore.md")
	// A server of its own has the version of pg_dump.
	shop := manual.NewShopIn(t, page, servers.StartPostgreSQL(t, servers.Options{}).NewDatabase(t))
	var cards provider

	stop := shop.Start(chargingService(shop, &cards))
	shop.Send("order-1", tea(2))
	shop.AwaitNumber(teaInStock, 98)
	cards.wantCharged(t, shop, "order-1")
	awaitSavedPosition(shop, 2)
	stop()
	page.Must(`pg_dump --format=custom --file=shop.dump "$DATABASE_URL"`)

	stop = shop.Start(chargingService(shop, &cards))
	shop.Send("order-2", tea(2))
	shop.AwaitNumber(teaInStock, 96)
	cards.wantCharged(t, shop, "order-1 order-2")
	stop()
	page.Must(`pg_restore --clean --single-transaction --dbname="$DATABASE_URL" shop.dump`)
	shop.Pool.Reset()
	shop.AwaitNumber(teaInStock, 98)

	runRefused(t, shop, chargingService(shop, &cards))
	page.Shows("behind the broker", shop.Log)
	page.Run("yekbar status")

	// A real backup is older than a minute. With this one, recover would watch for running workers.
	ageSignsOfLife(shop)
	page.Run("export YEKBAR_BROKER")
	page.Run("yekbar recover")

	shop.Start(chargingService(shop, &cards))
	shop.AwaitNumber(teaInStock, 96)
	shop.Send("order-3", tea(2))
	shop.AwaitNumber(teaInStock, 94)
	awaitSavedPosition(shop, 4)
	page.Run("yekbar recover --finish")
	shop.AwaitNumber(deadLetters, 2)
	page.Run("yekbar effects list")
	page.Run("echo")
	page.Run("yekbar effects resolve")
	page.Run("yekbar effects resolve")
	cards.wantCharged(t, shop, "order-1 order-2 order-3")
	shop.AwaitNumber(teaInStock, 94)
}

// chargingService names each charge as its order, which keeps the transcript short. That is safe
// here, because the shop has one producer.
func chargingService(shop *manual.Shop, cards *provider) *service.Service[pgx.Tx] {
	app, source := shop.Service()
	oneByOne := worker.Config{Concurrency: 1} // for lists in a fixed order
	charges := app.Effect("charge-card", cards.charge, nil, oneByOne)
	handle := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
		if err := takeStock(ctx, tx, m, o); err != nil {
			return err
		}
		return charges.Plan(ctx, tx, &yekbar.Message{ID: m.ID, Payload: []byte(m.ID)})
	}
	app.Consume("inventory", source, yekbar.JSON(handle), oneByOne)
	return app
}

// awaitSavedPosition waits until the database knows that all messages before next are acknowledged.
func awaitSavedPosition(shop *manual.Shop, next int) {
	shop.AwaitNumber(`SELECT position::int FROM yekbar.positions WHERE partition_name = 'ORDERS'`, next)
}
