package send_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/yekbartest"
)

func takeAndTell(box *outbox.Outbox[pgx.Tx]) yekbar.Handler[pgx.Tx] {
	return yekbar.JSON(func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
		if err := takeStock(ctx, tx, m, o); err != nil {
			return err
		}
		return box.AddJSON(ctx, tx, "stock.taken", o.SKU, o) // topic, ordering key, payload
	})
}

func TestOutbox(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/send/outbox.md"))
	app, source := shop.Service()
	ctx, store, natsURL := t.Context(), shop.Store, shop.NATS.URL()

	to := natsURL + "/STOCK?ensure=true&stream_subjects=stock.>&stream_max_age=168h"
	publisher := service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, to)
	box := app.Outbox(publisher)
	app.Consume("inventory", source, takeAndTell(box))

	received := receiveStock(t, shop, app)
	shop.Start(app)
	shop.Send("order-1", `{"sku": "tea", "units": 2}`)
	awaitText(t, received, `stock.taken {"sku":"tea","units":2}`)

	const requestID = "request-1"
	err := store.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `INSERT INTO stock VALUES ('coffee', 50)`); err != nil {
			return err
		}
		m := &yekbar.Message{ID: requestID, Topic: "stock.added", OrderingKey: "coffee"}
		m.Header.Set("warehouse", "north")
		if err := m.SetJSON(map[string]any{"sku": "coffee", "units": 50}); err != nil {
			return err
		}
		return box.Add(ctx, tx, m)
	})
	check(t, err)
	awaitText(t, received, `stock.added {"sku":"coffee","units":50} north`)

	check(t, pgx.BeginFunc(ctx, shop.Pool, func(tx pgx.Tx) error {
		reminder := &yekbar.Message{Topic: "stock.recount", Payload: []byte(`{"sku": "tea"}`)}
		return box.AddAfter(ctx, tx, 30*time.Minute, reminder)
	}))
	yekbartest.Advance(t, 31*time.Minute, app)
	awaitText(t, received, `stock.recount {"sku": "tea"}`)
}

// receiveStock adds a consumer of the stream STOCK, and returns the messages that it gets.
func receiveStock(t *testing.T, shop *manual.Shop, app *service.Service[pgx.Tx]) *manual.Output {
	received := &manual.Output{}
	from := shop.NATS.URL() + "/STOCK/shipping?ensure=true&stream_subjects=stock.>&stream_max_age=168h"
	source := service.OpenSource(t.Context(), app, natsbroker.OpenSource, from)
	app.Consume("shipping", source, func(_ context.Context, _ pgx.Tx, m *yekbar.Message) error {
		_, err := fmt.Fprintln(received, m.Topic, string(m.Payload), m.Header.Get("warehouse"))
		return err
	}, yekbar.Config{Scope: yekbar.ScopeGlobal})
	return received
}
