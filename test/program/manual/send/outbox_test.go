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
	page := manual.Open(t, "docs/send/outbox.md")
	shop := manual.NewShop(t, page)
	app, source := shop.Service()
	ctx, store, natsURL := t.Context(), shop.Store, shop.NATS.URL()

	to := natsURL + "/STOCK?ensure=true&stream_subjects=stock.>&stream_max_age=168h"
	publisher := service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, to)
	box := app.Outbox(publisher, outbox.RelayConfig{Keep: time.Hour})
	app.Consume("inventory", source, takeAndTell(box))

	received := receiveStock(t, shop, app)
	shop.Start(app)
	page.Run("go run ./send")
	page.Run("go run ./send")
	awaitText(t, received, `stock.taken {"sku":"tea","units":2}`)
	page.Await("yekbar outbox list")
	page.Run("yekbar outbox show")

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
	page.Await("yekbar outbox list")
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

func TestReplies(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/reference/outbox.md"))
	app, source := shop.Service()
	store := shop.Store
	box := app.OutboxWithoutRelay()

	count := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) ([]byte, error) {
		var units string
		err := tx.QueryRow(ctx, `SELECT units::text FROM stock WHERE sku = $1`, string(m.Payload)).Scan(&units)
		return []byte(units), err
	}
	reply := func(request *yekbar.Message, units []byte) *yekbar.Message {
		return &yekbar.Message{Topic: "stock.counted", Subject: request.ID, Payload: units}
	}
	replier, err := outbox.NewReplier("counts", store, count, yekbar.Config{}, box, reply)
	if app.Check(err) {
		app.Worker(source, replier)
	}

	shop.Start(app)
	for replies := 1; replies <= 2; replies++ {
		shop.Send("request-1", "tea")
		shop.AwaitNumber(`SELECT count(*) FROM yekbar.outbox_messages`, replies)
	}
}
