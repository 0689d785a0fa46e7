package consume_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func consumeByKey(app App, source broker.Source) {
	app.Consume("inventory", source, yekbar.JSON(takeStock), worker.Config{Order: worker.ByKey})
}

func TestOrder(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/order.md"))

	app := service.New(shop.Store, service.Config{Logger: shop.Log.Logger()})
	source := service.OpenSource(t.Context(), app, natsbroker.OpenSource, shop.SourceURL()+"&max_ack_pending=1")
	config := yekbar.Config{OrderingKey: yekbar.FromJSON("sku")}
	app.Consume("inventory", source, yekbar.JSON(takeStock), config, worker.Config{
		Order:         worker.ByKey,
		SingleProcess: true,
	})
	stop := shop.Start(app)

	shop.Send("order-2", `{"sku": "tea", "units": "two"}`)
	shop.Send("order-3", twoTeas)
	shop.AwaitNumber(countClaims("order-3", "parked"), 1)

	// Only the dead letter's ordering key waits.
	shop.Exec(`INSERT INTO stock VALUES ('coffee', 50)`)
	shop.Send("order-9", `{"sku": "coffee", "units": 2}`)
	shop.AwaitNumber(coffeeUnits, 48)
	shop.AwaitNumber(teaUnits, 100)

	must.Succeed(t, shop.Store.Discard(t.Context(), "inventory", "order-2", yekbar.Actor{Name: "ada", Reason: "test order"}))
	shop.AwaitNumber(teaUnits, 98)
	stop()

	// Without SingleProcess, the worker refuses NATS.
	app, source = shop.Service()
	consumeByKey(app, source)
	if err := app.Run(t.Context()); !strings.Contains(fmt.Sprint(err), "set Config.SingleProcess") {
		t.Errorf("got %v, want a refusal of the broker", err)
	}
}
