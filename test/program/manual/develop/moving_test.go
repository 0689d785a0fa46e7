package develop_test

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

// handleOld is the old service, which records handled IDs in its inbox.
func handleOld(ctx context.Context, pool *pgxpool.Pool, id string, o Order) error {
	return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, `INSERT INTO inbox (message_id) VALUES ($1) ON CONFLICT DO NOTHING`, id)
		if err != nil || tag.RowsAffected() == 0 {
			return err
		}
		tag, err = tx.Exec(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2`, o.Units, o.SKU)
		if err == nil && tag.RowsAffected() == 0 {
			return fmt.Errorf("no product %q", o.SKU)
		}
		return err
	})
}

// runOldService applies n orders from the durable consumer "inventory".
func runOldService(t *testing.T, shop *manual.Shop, n int) {
	conn := must.Get(nats.Connect(shop.NATS.URL()))
	defer conn.Close()
	js := must.Get(jetstream.New(conn))
	durable := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "inventory"}))

	for range n {
		m := must.Get(durable.Next())
		var o Order
		must.Succeed(t, json.Unmarshal(m.Data(), &o))
		must.Succeed(t, handleOld(t.Context(), shop.Pool, m.Headers().Get("ce-id"), o), m.DoubleAck(t.Context()))
	}
}

func TestMoving(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	page := manual.Open(t, "docs/develop/moving.md")
	shop := manual.NewShop(t, page)
	shop.Exec("DROP SCHEMA yekbar CASCADE; CREATE TABLE inbox (message_id text PRIMARY KEY)")

	// The old service stops after three orders. A copy and a new order wait.
	for _, id := range []string{"order-1", "order-2", "order-3", "order-1", "order-4"} {
		shop.Send(id, twoTeas)
	}
	runOldService(t, shop, 3)
	page.Run("yekbar migrate")
	page.Run("yekbar import")

	app := service.New(pgxstore.New(shop.Pool, pgxstore.Config{}), service.Config{Logger: shop.Log.Logger()})
	natsURL := shop.NATS.URL()

	url := natsURL + "/ORDERS/inventory-2?ensure=true&start_after=inventory&max_ack_pending=1&ack_wait=5s"
	source := service.OpenSource(ctx, app, natsbroker.OpenSource, url)
	app.Consume("inventory", source, yekbar.JSON(takeStock),
		yekbar.Config{OrderingKey: yekbar.FromJSON("sku")},
		worker.Config{Order: worker.ByKey, SingleProcess: true})

	stop := shop.Start(app)
	shop.AwaitNumber("SELECT count(*) FROM yekbar.processed_messages WHERE message_id = 'order-4'", 1)
	shop.Send("order-5", `{"sku": "tea", "units": "two"}`)
	shop.AwaitNumber("SELECT count(*) FROM yekbar.processed_messages WHERE state = 'dead'", 1)
	stop()
	shop.AwaitNumber(unitsLeft, 92)

	// After going back, the old service skips an applied order and a discarded one.
	page.Must("yekbar dead discard inventory order-5 --reason test")
	page.Run("psql")
	for _, id := range []string{"order-4", "order-5"} {
		must.Succeed(t, handleOld(ctx, shop.Pool, id, Order{SKU: "tea", Units: 2}))
	}
	shop.AwaitNumber(unitsLeft, 92)
}
