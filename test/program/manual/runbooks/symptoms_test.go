package runbooks_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func TestSymptoms(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/runbooks/symptoms.md")
	shop := manual.NewShop(t, page)
	sendOrders(shop, 1, 20, oneTea)
	sendOrders(shop, 21, 22, oneCoffee)
	shop.Send("order-23", notAnOrder)
	startInventory(shop, worker.Config{Backoff: longDelay})

	page.Replace("postgres://oncall:PASSWORD@db/shop", "'"+shop.Database+"'")
	page.Run("export YEKBAR_DATABASE")
	page.Await("yekbar status")
}
