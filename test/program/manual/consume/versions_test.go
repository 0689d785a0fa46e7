package consume_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

// A Count says how many units are on the shelf. A later count has a higher version.
type Count struct {
	SKU     string `json:"sku"`
	Units   int    `json:"units"`
	Version int64  `json:"version"`
}

func saveCount(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, c Count) error {
	_, err := tx.Exec(ctx, `INSERT INTO stock (sku, units) VALUES ($1, $2)
		ON CONFLICT (sku) DO UPDATE SET units = excluded.units`, c.SKU, c.Units)
	return err
}

func skipWrongly(ctx context.Context, tx pgx.Tx, m *yekbar.Message, c Count) error {
	if m.Type == "product.renamed" {
		return nil // stores version 9, so the count with version 8 is lost
	}
	return saveCount(ctx, tx, m, c)
}

func skipCorrectly(ctx context.Context, tx pgx.Tx, m *yekbar.Message, c Count) error {
	if m.Type == "product.renamed" {
		return yekbar.ErrIgnored // stores no version, so the count is applied
	}
	return saveCount(ctx, tx, m, c)
}

func breakTie(ctx context.Context, tx pgx.Tx, m *yekbar.Message, c Count) error {
	if yekbar.Tied(ctx, m) && m.Type == "product.created" {
		return yekbar.ErrIgnored // every other event of a product is newer
	}
	return saveCount(ctx, tx, m, c)
}

func productOf(m *yekbar.Message) (yekbar.Entity, error) {
	name, err := yekbar.FromJSON("shop_id", "sku")(m) // such as "acme,tea"
	if err != nil {
		return yekbar.Entity{}, err
	}
	return yekbar.ParseEntity(name, m.Header.Get("version"))
}

func TestVersions(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/consume/versions.md")
	shop := manual.NewShop(t, page)

	app, source := shop.Service()
	config := yekbar.Config{Entity: yekbar.EntityFromJSON("sku", "version")}
	app.Consume("inventory", source, yekbar.JSON(saveCount), config)
	shop.Start(app)

	shop.Send("count-8", `{"sku": "tea", "units": 80, "version": 8}`)
	shop.AwaitNumber(teaUnits, 80)
	shop.Send("count-7", `{"sku": "tea", "units": 70, "version": 7}`)
	await.True(t, time.Minute, "the older count is outdated", func() bool {
		return strings.Contains(shop.Log.String(), "because the message is outdated")
	})
	shop.AwaitNumber(teaUnits, 80)

	shop.Send("test-1", `{"sku": "tea", "units": 0, "version": 999999}`)
	page.Await("yekbar versions list")
	page.Run("yekbar versions reset")
	shop.Send("count-9", `{"sku": "tea", "units": 90, "version": 9}`)
	shop.AwaitNumber(teaUnits, 90)
}

func TestIgnoredAndTiedVersions(t *testing.T) {
	t.Parallel()
	pool, store := newStore(t)
	config := yekbar.Config{Entity: yekbar.EntityFromJSON("sku", "version")}
	renamed := typedMessage("a", "product.renamed", `{"sku": "tea", "version": 9}`)
	counted := typedMessage("b", "product.counted", `{"sku": "tea", "units": 80, "version": 8}`)
	created := typedMessage("c", "product.created", `{"sku": "tea", "units": 0, "version": 8}`)

	wrong := must.Get(yekbar.NewConsumer("wrong", store, yekbar.JSON(skipWrongly), config))
	wantOutcome(t, wrong, renamed, yekbar.Applied)
	wantOutcome(t, wrong, counted, yekbar.Outdated)

	correct := must.Get(yekbar.NewConsumer("correct", store, yekbar.JSON(skipCorrectly), config))
	wantOutcome(t, correct, renamed, yekbar.Applied)
	wantOutcome(t, correct, counted, yekbar.Applied)

	tied := must.Get(yekbar.NewConsumer("tied", store, yekbar.JSON(breakTie), config))
	wantOutcome(t, tied, counted, yekbar.Applied)
	wantOutcome(t, tied, created, yekbar.Applied)
	wantNumber(t, pool, teaUnits, 80)
}

func TestAnEntityOfATenant(t *testing.T) {
	t.Parallel()
	m := message("a", `{"shop_id": "acme", "sku": "tea"}`)
	m.Header.Set("version", "8")

	want := yekbar.Entity{Name: "acme,tea", Version: 8}
	if got, err := productOf(m); err != nil || got != want {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
