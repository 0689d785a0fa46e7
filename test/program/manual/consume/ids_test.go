package consume_test

import (
	"context"
	"net/url"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

func recordSale(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
	cause, _ := yekbar.CauseFrom(ctx)
	_, err := tx.Exec(ctx, `INSERT INTO sales (event, units) VALUES ($1, $2)`, cause.MessageID, o.Units)
	return err
}

func TestIDs(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/ids.md"))

	app, source := shop.Service()
	config := yekbar.Config{ID: yekbar.FromJSON("event.id").ID}
	app.Consume("inventory", source, yekbar.JSON(takeStock), config)
	shop.Start(app)

	shop.Send("a", `{"event": {"id": "e-1"}, "sku": "tea", "units": 2}`)
	shop.AwaitNumber(teaUnits, 98)
	shop.Send("b", `{"event": {"id": "e-1"}, "sku": "tea", "units": 5}`)
	shop.AwaitNumber(`SELECT count(*) FROM yekbar.processed_messages WHERE state = 'dead'`, 1)
	shop.AwaitNumber(teaUnits, 98)
}

func TestEachConfigGivesItsClaimKey(t *testing.T) {
	t.Parallel()
	pool, store := newStore(t)
	must.Get(pool.Exec(t.Context(), `CREATE TABLE sales (event text, units int)`))
	m := message("17", `{"order": 7, "status": "paid"}`)
	m.Header.Set("x-event-id", "h-1")
	m.Header.Set("shop", "a b|c")

	var config yekbar.Config
	wantKey := func(key string) {
		t.Helper()
		consumer := must.Get(yekbar.NewConsumer(key, store, yekbar.JSON(recordSale), config))
		wantOutcome(t, consumer, m, yekbar.Applied)
		wantOutcome(t, consumer, m, yekbar.Duplicate)
		wantNumber(t, pool, `SELECT count(*) FROM sales WHERE event = '`+key+`'`, 1)
		config = yekbar.Config{}
	}

	config.ID = yekbar.FromHeader("X-Event-Id").ID
	wantKey("h-1")

	config.ID = yekbar.FromJSON("order", "status").ID
	wantKey("7,paid")

	config.Scope = yekbar.ScopeTopic
	wantKey("orders|17")

	config.Scope = func(m *yekbar.Message) string { return url.QueryEscape(m.Header.Get("shop")) }
	wantKey("a+b%7Cc|17")
}

func TestAFingerprintIgnoresAField(t *testing.T) {
	t.Parallel()
	_, store := newStore(t)
	var config yekbar.Config
	config.Fingerprint = yekbar.JSONFingerprint("sent_at")
	consumer := must.Get(yekbar.NewConsumer("inventory", store, yekbar.JSON(takeStock), config))

	wantOutcome(t, consumer, message("order-1", `{"sku": "tea", "sent_at": 1}`), yekbar.Applied)
	wantOutcome(t, consumer, message("order-1", `{"sent_at":2,"sku":"tea"}`), yekbar.Duplicate)
}
