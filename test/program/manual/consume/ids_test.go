package consume_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

func hashOfPayload(m *yekbar.Message) (source, id string, err error) {
	return "", fmt.Sprintf("%x", sha256.Sum256(m.Payload)), nil
}

func recordSale(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
	cause, _ := yekbar.CauseFrom(ctx)
	_, err := tx.Exec(ctx, `INSERT INTO sales (event, units) VALUES ($1, $2)`, cause.MessageID, o.Units)
	return err
}

func TestIDs(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/consume/ids.md")
	shop := manual.NewShop(t, page)

	app, source := shop.Service()
	config := yekbar.Config{ID: yekbar.FromJSON("event.id").ID}
	app.Consume("inventory", source, yekbar.JSON(takeStock), config)
	shop.Start(app)

	page.Run("go run ./send")
	shop.AwaitNumber(teaUnits, 98)
	page.Run("go run ./send")
	page.Await("yekbar dead list")
	shop.AwaitNumber(teaUnits, 98)
}

func TestEachConfigGivesItsClaimKey(t *testing.T) {
	t.Parallel()
	pool, store := newStore(t)
	must.Get(pool.Exec(t.Context(), `CREATE TABLE sales (event text, units int)`))
	m := message("17", `{"order": 7, "status": "paid", "event": {"id": "e-1"}}`)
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

	config.ID = yekbar.FirstID(yekbar.IDFromTransport, yekbar.FromJSON("event.id").ID)
	wantKey("17")

	config.ID = yekbar.FromJSON("order", "status").ID
	wantKey("7,paid")

	config.ID = hashOfPayload
	wantKey(fmt.Sprintf("%x", sha256.Sum256(m.Payload)))

	config.Scope = yekbar.ScopeTopic
	wantKey("orders|17")

	config.Scope = func(m *yekbar.Message) string { return url.QueryEscape(m.Header.Get("shop")) }
	readID := yekbar.FromJSON("event.id").ID // for the default header: yekbar.IDFromTransport
	config.ID = func(m *yekbar.Message) (source, id string, err error) {
		if m.Header.Get("shop") == "" {
			return "", "", errors.New("the header shop is missing")
		}
		return readID(m)
	}
	scoped := must.Get(yekbar.NewConsumer("scoped", store, yekbar.JSON(recordSale), config))
	wantPermanent(t, scoped, message("17", string(m.Payload)))
	wantKey("a+b%7Cc|e-1")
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
