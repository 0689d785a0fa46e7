package runbooks_test

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func TestLostMessages(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/runbooks/lost-messages.md")
	shop := manual.NewShop(t, page)
	_, stop := startInventory(shop, worker.Config{})
	sendOrders(shop, 1, 9, oneTea)
	shop.AwaitNumber(teaInStock, 91)
	stop()

	sendOrders(shop, 10, 59, oneTea)
	stream := must.Get(manageNATS(t, shop).Stream(t.Context(), "ORDERS"))
	must.Succeed(t, stream.Purge(t.Context()))
	shop.Send("order-60", oneTea)
	w, _ := startInventory(shop, worker.Config{})
	shop.AwaitNumber(teaInStock, 90)
	page.Await("yekbar status")

	page.Must("for n in $(seq 60); do go run ./send order-$n '" + oneTea + "'; done")
	awaitDuplicates(t, w, 10)
	shop.AwaitNumber(teaInStock, 40)
	page.Run("yekbar consumers confirm")
	if status := page.Must("yekbar status"); strings.Contains(status, "MISSING") {
		t.Errorf("after the confirmation, the status is\n%s", status)
	}
}
