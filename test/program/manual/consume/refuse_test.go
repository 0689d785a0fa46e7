package consume_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
	"github.com/yekbar-go/yekbar/yekbartest"
)

func takeOrRefuse(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
	if o.Units < 1 {
		return yekbar.Permanent(errors.New("units must be positive")) // a dead letter at once
	}
	tag, err := tx.Exec(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2 AND units >= $1`,
		o.Units, o.SKU)
	if err != nil {
		return err
	}
	if tag.RowsAffected() == 0 { // too few units, or no such product
		_, err = tx.Exec(ctx, `INSERT INTO refusals (order_id, sku) VALUES ($1, $2)`, m.ID, o.SKU)
	}
	return err
}

func TestARefusalIsFinal(t *testing.T) {
	t.Parallel()
	pool, store := newStore(t)
	must.Get(pool.Exec(t.Context(), `CREATE TABLE refusals (order_id text, sku text)`))
	consumer := must.Get(yekbar.NewConsumer("inventory", store, yekbar.JSON(takeOrRefuse), yekbar.Config{}))

	wantOutcome(t, consumer, message("order-1", `{"sku": "tea", "units": 100}`), yekbar.Applied)
	wantOutcome(t, consumer, message("order-2", twoTeas), yekbar.Applied)
	wantNumber(t, pool, teaUnits, 0)

	must.Get(pool.Exec(t.Context(), `UPDATE stock SET units = 50`))
	wantOutcome(t, consumer, message("order-2", twoTeas), yekbar.Duplicate)
	wantPermanent(t, consumer, message("order-3", `{"sku": "tea", "units": -1}`))
	wantNumber(t, pool, teaUnits, 50)
	wantNumber(t, pool, `SELECT count(*) FROM refusals`, 1)
}

func takeOrGiveUp(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
	tag, err := tx.Exec(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2`, o.Units, o.SKU)
	if err != nil || tag.RowsAffected() > 0 {
		return err
	}

	if _, last := yekbar.AttemptOf(ctx, m); !last {
		return fmt.Errorf("no product %q", o.SKU) // it may still arrive
	}
	_, err = tx.Exec(ctx, `INSERT INTO refusals (order_id, sku) VALUES ($1, $2)`, m.ID, o.SKU)
	return err
}

func TestTheLastAttemptRefusesTheOrder(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/refuse.md"))
	shop.Exec(`CREATE TABLE refusals (order_id text, sku text)`)
	app, source := shop.Service()

	app.Consume("inventory", source, yekbar.JSON(takeOrGiveUp), worker.Config{
		MaxAttempts: 3,
		Backoff:     yekbar.Backoff{Min: 10 * time.Millisecond},
	})
	shop.Start(app)

	shop.Send("order-7", `{"sku": "coffee", "units": 2}`)
	shop.Send("order-8", twoTeas)
	shop.AwaitNumber(teaUnits, 98)
	shop.AwaitNumber(`SELECT count(*) FROM refusals WHERE order_id = 'order-7'`, 1)
}

func TestATestChoosesTheLastAttempt(t *testing.T) {
	t.Parallel()
	pool, store := newStore(t)
	must.Get(pool.Exec(t.Context(), `CREATE TABLE refusals (order_id text, sku text)`))
	consumer := must.Get(yekbar.NewConsumer("inventory", store, yekbar.JSON(takeOrGiveUp), yekbar.Config{}))

	order := &yekbar.Message{ID: "order-7", Payload: []byte(`{"sku": "coffee", "units": 2}`)}

	ninth := yekbartest.WithAttempt(t.Context(), 9, false)
	if _, err := consumer.Process(ninth, order); err == nil {
		t.Error("the ninth attempt has succeeded, want an error")
	}

	last := yekbartest.WithAttempt(t.Context(), 10, true)
	if _, err := consumer.Process(last, order); err != nil {
		t.Errorf("the last attempt has failed, want a refusal: %v", err)
	}

	wantNumber(t, pool, `SELECT count(*) FROM refusals`, 1)
}
