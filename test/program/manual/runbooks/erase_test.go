package runbooks_test

import (
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func TestErase(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/runbooks/erase.md")
	shop := manual.NewShop(t, page)
	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock), worker.Config{
		ExpireDead:   180 * 24 * time.Hour,
		ExpireCopies: 90 * 24 * time.Hour,
	})
	shop.Start(app)
	w := app.Workers()[0]

	send := func(id string) {
		payload := `{"sku": "tea", "units": "two", "email": "ada@example.com"}`
		shop.Publish(&yekbar.Message{Topic: "orders", ID: id, OrderingKey: "customer-42", Payload: []byte(payload)})
	}
	send("order-7")
	awaitDead(t, w, 1)
	page.Must("yekbar dead discard inventory order-7 --reason cancelled")
	send("order-8")
	awaitDead(t, w, 2)
	auditHasAddress := func() bool { return strings.Contains(page.Must("yekbar audit --json"), "ada@example.com") }
	if !auditHasAddress() {
		t.Error("the audit log has no copy of the discarded order")
	}

	page.Run("yekbar erase --key")
	page.Must("yekbar erase --key customer-42 --force --dry-run --reason 'ticket 4711'")
	if !auditHasAddress() {
		t.Error("the dry run has erased the copy")
	}
	page.Run("yekbar erase --key")
	if auditHasAddress() {
		t.Error("the audit log still has the customer's address")
	}
	send("order-8")
	awaitDuplicates(t, w, 1)

	shop.Send("order-6", notAnOrder)
	awaitDead(t, w, 3)
	page.Must("echo '" + oneTea + "' | yekbar dead replay inventory order-6 --payload - --wait --reason corrected")
	page.Run("yekbar erase order-6")
}
