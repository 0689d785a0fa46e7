package runbooks_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func TestFindAMessage(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/runbooks/find-a-message.md")
	shop := manual.NewShop(t, page)
	w, stop := startInventory(shop, worker.Config{Backoff: noDelay})
	shop.Send("order-7", oneCoffee)
	awaitDead(t, w, 1)

	page.Run("yekbar find order-7")
	stop()

	pool := shop.Pool
	store := pgxstore.New(pool, pgxstore.Config{Links: true})
	shop.Store = store
	app, source := shop.Service()
	call := func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }
	charges := app.Effect("charge-card", call, nil)
	planCharge := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
		if err := takeStock(ctx, tx, m, o); err != nil {
			return err
		}
		return charges.PlanJSON(ctx, tx, "", o)
	}
	app.Consume("inventory", source, yekbar.JSON(planCharge))
	shop.Start(app)
	shop.Send("order-9", oneTea)
	page.Await("yekbar find order-9")

	shop.Publish(
		&yekbar.Message{ID: "order-10", Topic: "orders", OrderingKey: "customer-42", Payload: []byte(oneTea)},
		&yekbar.Message{ID: "order-11", Topic: "orders", OrderingKey: "customer-42", Payload: []byte(oneTea)},
	)
	await.True(t, time.Minute, "the search for the key finds both orders", func() bool {
		found, _ := page.Try("yekbar find customer-42")
		return strings.Contains(found, "order-10") && strings.Contains(found, "order-11")
	})
}
