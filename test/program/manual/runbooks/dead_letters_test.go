package runbooks_test

import (
	"fmt"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func TestDeadLetters(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/runbooks/dead-letters.md")
	shop := manual.NewShop(t, page)
	w, stop := startInventory(shop, worker.Config{Backoff: noDelay})

	// The orders die one after the other, so that the commands always list them in the same order.
	for n := 1; n <= 14; n++ {
		payload := oneCoffee
		if n > 12 {
			payload = notAnOrder
		}
		shop.Send(fmt.Sprint("order-", n), payload)
		awaitDead(t, w, n)
	}

	page.Run("yekbar dead causes")
	page.Run("psql")
	page.Run("yekbar dead replay")
	page.Run("yekbar dead replay")
	shop.AwaitNumber(`SELECT units FROM stock WHERE sku = 'coffee'`, 38)

	page.Run("yekbar dead show")
	page.Run("sed")
	page.Run("yekbar dead replay")
	shop.AwaitNumber(teaInStock, 98)
	page.Run("yekbar dead discard")
	stop()

	startInventory(shop, worker.Config{Backoff: longDelay})
	shop.Send("order-15", `{"sku": "cocoa", "units": 1}`)
	page.Await("yekbar parked list")
	shop.Exec(`INSERT INTO stock VALUES ('cocoa', 50)`)
	page.Run("yekbar parked now")
	shop.AwaitNumber(`SELECT units FROM stock WHERE sku = 'cocoa'`, 49)
}
