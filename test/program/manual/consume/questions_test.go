package consume_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func TestACacheIsClearedAfterCommit(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/questions.md"))
	shop.Exec(`CREATE TABLE seen (units int)`)
	app, source := shop.Service()

	// The first call fails. Later calls record the stock that another session sees.
	var failed atomic.Bool
	clearCache := func(ctx context.Context, sku string) error {
		if !failed.Swap(true) {
			return errors.New("the cache doesn't answer")
		}
		_, err := shop.Pool.Exec(ctx, `INSERT INTO seen SELECT units FROM stock WHERE sku = $1`, sku)
		return err
	}

	do := effect.DoJSON(func(ctx context.Context, _ *effect.Call, o Order) (struct{}, error) {
		return struct{}{}, clearCache(ctx, o.SKU)
	})
	clears := app.Effect("clear-cache", do, nil, effect.Config{Repeat: effect.Forever}, worker.Config{})

	takeAndClear := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
		if err := takeStock(ctx, tx, m, o); err != nil {
			return err
		}
		return clears.PlanJSON(ctx, tx, "", o) // "" derives the effect's ID from the message
	}
	app.Consume("inventory", source, yekbar.JSON(takeAndClear), yekbar.Config{}, worker.Config{})
	shop.Start(app)

	shop.Send("order-2", twoTeas)
	shop.AwaitNumber(`SELECT count(*) FROM seen WHERE units = 98`, 1)
	shop.Send("order-3", twoTeas)
	shop.AwaitNumber(`SELECT count(*) FROM seen WHERE units = 96`, 1)
}

func TestATickerLimitsTheRate(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/questions.md"))
	app, source := shop.Service()
	for i := range 40 {
		shop.Send(fmt.Sprint("paced-", i), twoTeas)
	}

	start := time.Now()
	turns := time.Tick(time.Second / 20)
	paced := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
		select {
		case <-turns:
			return takeStock(ctx, tx, m, o)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	app.Consume("inventory", source, yekbar.JSON(paced), yekbar.Config{}, worker.Config{Concurrency: 2})
	shop.Start(app)

	shop.AwaitNumber(teaUnits, 20)
	if took := time.Since(start); took < 2*time.Second {
		t.Errorf("40 messages took %v, want at least 2 s", took)
	}
}

func takeIfRecent(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
	if !m.Time.IsZero() && time.Since(m.Time) > time.Hour {
		return yekbar.ErrIgnored
	}
	return takeStock(ctx, tx, m, o)
}

func TestAnOldMessageIsSkipped(t *testing.T) {
	t.Parallel()
	pool, store := newStore(t)
	consumer := must.Get(yekbar.NewConsumer("inventory", store, yekbar.JSON(takeIfRecent), yekbar.Config{}))
	old, recent := message("old", twoTeas), message("recent", twoTeas)
	old.Time, recent.Time = time.Now().Add(-2*time.Hour), time.Now()

	wantOutcome(t, consumer, old, yekbar.Applied)
	wantOutcome(t, consumer, old, yekbar.Duplicate)
	wantNumber(t, pool, teaUnits, 100)

	wantOutcome(t, consumer, recent, yekbar.Applied)
	wantOutcome(t, consumer, message("undated", twoTeas), yekbar.Applied)
	wantNumber(t, pool, teaUnits, 96)
}
