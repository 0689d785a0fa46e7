package runbooks_test

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func TestPause(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/runbooks/pause.md")
	shop := manual.NewShop(t, page)
	w, _ := startInventory(shop, worker.Config{})
	shop.Send("order-1", oneTea)
	shop.AwaitNumber(teaInStock, 99)

	page.Run("yekbar pause")
	page.Shows("paused", shop.Log)
	sendOrders(shop, 2, 11, oneTea)
	if status := page.Must("yekbar status"); !strings.Contains(status, "PAUSED by oncall") {
		t.Errorf("the status doesn't show the pause:\n%s", status)
	}
	shop.AwaitNumber(teaInStock, 99)
	must.Succeed(t, w.Health())
	if findings := page.Must("yekbar doctor --json || true"); !strings.Contains(findings, "wrong warehouse") {
		t.Errorf("the doctor doesn't give the reason of the pause:\n%s", findings)
	}

	page.Run("yekbar resume")
	shop.AwaitNumber(teaInStock, 89)
}
