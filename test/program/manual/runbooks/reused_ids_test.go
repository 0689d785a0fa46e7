package runbooks_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func withReusedKey[Tx any](old *yekbar.Consumer[Tx], h yekbar.Handler[Tx]) yekbar.Handler[Tx] {
	return func(ctx context.Context, tx Tx, m *yekbar.Message) error {
		own, _ := yekbar.CauseFrom(ctx)
		claim, err := old.Identify(own.Message)
		if err != nil {
			return err
		}
		if own.MessageID != claim.MessageID {
			result, err := old.ClaimTx(ctx, tx, own.Message)
			_, isReused := errors.AsType[*yekbar.ConflictError](err)
			if !isReused && (err != nil || result.Outcome != yekbar.Applied) {
				return err // nil for a duplicate
			}
		}
		return h(ctx, tx, m)
	}
}

// saleID joins fields of the payload.
func saleID(fields ...string) yekbar.IDFunc {
	return func(m *yekbar.Message) (source, id string, _ error) {
		var values []string
		for _, field := range fields {
			value, err := yekbar.FromJSON(field)(m)
			if err != nil {
				return "", "", err
			}
			values = append(values, value)
		}
		return "", strings.Join(values, "/"), nil
	}
}

func TestReusedIDs(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/runbooks/reused-ids.md")
	shop := manual.NewShop(t, page)
	store := shop.Store

	sent := 0
	sell := func(boot string, numbers ...int) {
		for _, number := range numbers {
			sent++
			shop.Send(fmt.Sprint(sent), fmt.Sprintf(`{"machine": "m-7", "boot": %q, "number": %d, "sku": "tea", "units": 1}`, boot, number))
		}
	}

	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock), yekbar.Config{ID: saleID("machine", "number")})
	stop := shop.Start(app)
	sell("first", 1, 2, 3)
	shop.AwaitNumber(teaInStock, 97)

	// The fourth sale after the reset has no predecessor, so it is applied under its old ID.
	sell("second", 1, 2, 3, 4)
	awaitDead(t, app.Workers()[0], 3)
	shop.AwaitNumber(teaInStock, 96)
	page.Run("yekbar dead causes")
	page.Run("yekbar consumers confirm")
	stop()

	app, source = shop.Service()
	oldConfig := yekbar.Config{ID: saleID("machine", "number")}
	old, err := yekbar.NewConsumer("inventory", store, yekbar.JSON(takeStock), oldConfig)
	app.Check(err)
	handler := withReusedKey(old, yekbar.JSON(takeStock))

	newConfig := yekbar.Config{ID: saleID("machine", "boot", "number")}
	app.Consume("inventory", source, handler, newConfig, worker.Config{
		TakesOver: "the IDs get the boot",
	})
	shop.Start(app)
	page.Run("yekbar dead replay")
	shop.AwaitNumber(teaInStock, 93)

	// Of late copies of all sales and one new sale, only the new one takes stock. Each of the eight
	// then has a claim under its new ID.
	sell("first", 1, 2, 3)
	sell("second", 1, 2, 3, 4, 5)
	shop.AwaitNumber(`SELECT count(*) FROM yekbar.processed_messages WHERE message_id LIKE 'm-7/%/%'`, 8)
	awaitDuplicates(t, app.Workers()[0], 3)
	shop.AwaitNumber(teaInStock, 92)
}
