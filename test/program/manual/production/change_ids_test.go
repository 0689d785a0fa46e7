package production_test

import (
	"context"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func withOldKey[Tx any](old *yekbar.Consumer[Tx], h yekbar.Handler[Tx]) yekbar.Handler[Tx] {
	return func(ctx context.Context, tx Tx, m *yekbar.Message) error {
		own, _ := yekbar.CauseFrom(ctx)
		claim, err := old.Identify(own.Message)
		if err != nil {
			return err
		}
		if own.MessageID != claim.MessageID {
			result, err := old.ClaimTx(ctx, tx, own.Message)
			if err != nil || result.Outcome != yekbar.Applied {
				return err // nil for a duplicate
			}
		}
		return h(ctx, tx, m)
	}
}

// The tests of package recipes run both releases side by side, and kill them.
func TestChangeIDs(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/change-ids.md")
	if !strings.Contains(readFile(t, "test/thirdparty/recipes/old_key.go"), page.Block("go", "func withOldKey")) {
		t.Error("the page's wrapper differs from that of package recipes")
	}
	shop := manual.NewShop(t, page)
	store := shop.Store
	stop := startQuickstart(shop)
	stop()

	app, source := shop.Service()
	oldConfig := yekbar.Config{}
	old, err := yekbar.NewConsumer("inventory", store, yekbar.JSON(takeStock), oldConfig)
	app.Check(err) // Run returns the error, and starts nothing
	handler := withOldKey(old, yekbar.JSON(takeStock))

	app.Consume("inventory", source, handler, oldConfig)
	stop = shop.Start(app)
	shop.Send("order-2", twoTeas)
	shop.AwaitNumber(teaInStock, 96)
	page.Run("yekbar consumers confirm")
	stop()

	app, source = shop.Service()
	newConfig := yekbar.Config{Scope: yekbar.ScopeTopic}
	app.Consume("inventory", source, handler, newConfig, worker.Config{
		TakesOver: "the claim keys get the topic",
	})
	shop.Start(app)

	// Each order ends with two claims, and only order-3 takes stock.
	for _, id := range []string{"order-1", "order-2", "order-3"} {
		shop.Send(id, twoTeas)
	}
	shop.AwaitNumber(countClaims, 6)
	shop.AwaitNumber(teaInStock, 94)
}
