package consume_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func consumeByKey(app App, source broker.Source) {
	app.Consume("inventory", source, yekbar.JSON(takeStock), worker.Config{Order: worker.ByKey})
}

func TestOrder(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/consume/order.md")
	shop := manual.NewShop(t, page)

	app := service.New(shop.Store, service.Config{Logger: shop.Log.Logger()})
	source := service.OpenSource(t.Context(), app, natsbroker.OpenSource, shop.SourceURL()+"&max_ack_pending=1")
	config := yekbar.Config{OrderingKey: yekbar.FromJSON("sku")}
	app.Consume("inventory", source, yekbar.JSON(takeStock), config, worker.Config{
		Order:         worker.ByKey,
		SingleProcess: true,
	})
	stop := shop.Start(app)

	page.Run("go run ./send")
	page.Run("go run ./send")
	page.Await("yekbar parked list")

	// Only the dead letter's ordering key waits.
	shop.Exec(`INSERT INTO stock VALUES ('coffee', 50)`)
	shop.Send("order-9", `{"sku": "coffee", "units": 2}`)
	shop.AwaitNumber(coffeeUnits, 48)
	shop.AwaitNumber(teaUnits, 100)

	page.Run("yekbar dead discard")
	shop.AwaitNumber(teaUnits, 98)
	stop()

	// Without SingleProcess, the worker refuses NATS.
	app, source = shop.Service()
	consumeByKey(app, source)
	page.Shows("Order is ByKey", bytes.NewBufferString(fmt.Sprint(app.Run(t.Context()))))
}
