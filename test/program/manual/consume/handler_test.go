package consume_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

func archive(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
	_, err := tx.Exec(ctx, `INSERT INTO archive (topic, region, payload) VALUES ($1, $2, $3)`,
		m.Topic, m.Header.Get("region"), m.Payload)
	return err
}

func returnStock(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
	o.Units = -o.Units
	return takeStock(ctx, tx, m, o)
}

func timed(log *slog.Logger, next yekbar.Handler[pgx.Tx]) yekbar.Handler[pgx.Tx] {
	return func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		start := time.Now()
		err := next(ctx, tx, m)
		log.InfoContext(ctx, "the handler ran", "message", m.ID, "took", time.Since(start))
		return err
	}
}

func TestHandler(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/more-handlers.md"))
	shop.Exec(`CREATE TABLE archive (topic text, region text, payload bytea)`)
	ctx := t.Context()
	natsURL := shop.NATS.URL()

	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock))
	copies := service.OpenSource(ctx, app, natsbroker.OpenSource, natsURL+"/ORDERS/archive?ensure=true")
	app.Consume("archive", copies, archive)
	stop := shop.Start(app)
	shop.Send("order-2", twoTeas)
	shop.AwaitNumber(countClaims("order-2", "applied"), 2)

	withHeader := message("order-3", twoTeas)
	withHeader.Header.Set("region", "eu")
	shop.Publish(withHeader)
	shop.AwaitNumber(`SELECT count(*) FROM archive WHERE region = 'eu'`, 1)
	shop.AwaitNumber(teaUnits, 96)
	stop()

	app, source = shop.Service()
	handler := yekbar.ByType(map[string]yekbar.Handler[pgx.Tx]{
		"order.placed":    yekbar.JSON(takeStock),
		"order.cancelled": yekbar.JSON(returnStock),
		"":                yekbar.Ignore[pgx.Tx], // all other types
	})
	app.Consume("inventory", source, handler)
	stop = shop.Start(app)
	shop.Publish(
		typedMessage("placed", "order.placed", `{"sku": "tea", "units": 10}`),
		typedMessage("cancelled", "order.cancelled", twoTeas),
		typedMessage("viewed", "order.viewed", twoTeas),
		message("typeless", twoTeas),
	)
	shop.AwaitNumber(countClaims("viewed", "applied"), 1)
	shop.AwaitNumber(countClaims("typeless", "dead"), 1)
	shop.AwaitNumber(teaUnits, 88)
	stop()

	app, source = shop.Service()
	config := yekbar.Config{Timeout: time.Minute}
	app.Consume("inventory", source, yekbar.JSON(takeStock), config)
	stop = shop.Start(app)
	shop.Send("order-4", twoTeas)
	shop.AwaitNumber(teaUnits, 86)
	stop()

	tryATimeoutForOneType(t, shop)
}

// The shorter limit must count as a failed attempt. If it looked like an outage, the message would
// be retried for ever.
func tryATimeoutForOneType(t *testing.T, shop *manual.Shop) {
	// Both handlers need three seconds, and then take stock.
	takeStock := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
		if _, err := tx.Exec(ctx, `SELECT pg_sleep(3)`); err != nil {
			return err
		}
		return takeStock(ctx, tx, m, o)
	}
	recount := takeStock

	app, source := shop.Service()
	handler := yekbar.ByType(map[string]yekbar.Handler[pgx.Tx]{
		"order.placed":  within(2*time.Second, yekbar.JSON(takeStock)),
		"stock.recount": yekbar.JSON(recount), // may take the whole minute
	})
	app.Consume("inventory", source, handler, yekbar.Config{Timeout: time.Minute})
	shop.Start(app)

	shop.Publish(typedMessage("slow-order", "order.placed", twoTeas), typedMessage("recount", "stock.recount", twoTeas))
	await.True(t, time.Minute, "the order's timeout counts as an attempt", func() bool {
		return strings.Contains(shop.Log.String(), "message=slow-order attempt=1")
	})
	shop.AwaitNumber(countClaims("recount", "applied"), 1)
	shop.AwaitNumber(teaUnits, 84)
}

func within(limit time.Duration, next yekbar.Handler[pgx.Tx]) yekbar.Handler[pgx.Tx] {
	return func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return next(ctx, tx, m)
	}
}

func countClaims(id, state string) string {
	return fmt.Sprintf(`SELECT count(*) FROM yekbar.processed_messages WHERE message_id = '%s' AND state = '%s'`, id, state)
}

func TestAWrapperDoesNotRunForADuplicate(t *testing.T) {
	t.Parallel()
	_, store := newStore(t)
	var log manual.Output
	handler := timed(log.Logger(), yekbar.JSON(takeStock))
	consumer := must.Get(yekbar.NewConsumer("inventory", store, handler, yekbar.Config{}))

	wantOutcome(t, consumer, message("order-1", twoTeas), yekbar.Applied)
	wantOutcome(t, consumer, message("order-1", twoTeas), yekbar.Duplicate)
	if strings.Count(log.String(), "the handler ran") != 1 {
		t.Errorf("want one line, got:\n%s", &log)
	}
}

func takeAndCount(ctx context.Context, tx pgx.Tx, m *yekbar.Message) ([]byte, error) {
	var o Order
	if err := json.Unmarshal(m.Payload, &o); err != nil {
		return nil, yekbar.Permanent(err)
	}
	var left int
	err := tx.QueryRow(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2 RETURNING units`,
		o.Units, o.SKU).Scan(&left)
	if err != nil {
		return nil, err
	}
	return json.Marshal(map[string]int{"left": left})
}

func TestADuplicateGetsTheFirstResult(t *testing.T) {
	t.Parallel()
	_, store := newStore(t)
	consumer, err := yekbar.NewResultConsumer("inventory", store, takeAndCount, yekbar.Config{})
	must.Succeed(t, err)

	for _, delivery := range []struct{ id, want string }{
		{"order-1", `{"left":98}`},
		{"order-2", `{"left":96}`},
		{"order-1", `{"left":98}`},
	} {
		result := must.Get(consumer.Process(t.Context(), message(delivery.id, twoTeas)))
		if string(result.Value) != delivery.want {
			t.Errorf("%s: got %s, want %s", delivery.id, result.Value, delivery.want)
		}
	}
}
