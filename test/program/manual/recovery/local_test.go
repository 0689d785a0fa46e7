package recovery_test

import (
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestLocalWork(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/develop/local.md")
	shop := manual.NewShop(t, page)
	page.Replace("go run .", "'"+servers.Build(t, "examples/inventory")+"'")

	consumer := page.Launch("go run .")
	shop.Send("order-1", tea(2))
	shop.AwaitNumber(teaInStock, 98)
	page.Must("yekbar claims forget inventory order-1 --reason 'try again'")
	shop.Send("order-1", tea(2))
	shop.AwaitNumber(teaInStock, 96)
	consumer.Stop()

	page.Run("yekbar migrate")
	page.Run("go run .")
	page.Run("yekbar recover")
	consumer = page.Launch("go run .")
	shop.Send("order-2", tea(5))
	shop.AwaitNumber(teaInStock, 91)
	awaitSavedPosition(shop, 4)
	consumer.Stop()

	otherBranch := yekbar.Config{Scope: yekbar.ScopeTopic}
	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock), otherBranch)
	runRefused(t, shop, app)
	page.Shows("the service has stopped", shop.Log)
	page.Run("yekbar consumers confirm")

	app, source = shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock), otherBranch)
	shop.Start(app)
	shop.Send("order-3", tea(1))
	shop.AwaitNumber(teaInStock, 90)
}
