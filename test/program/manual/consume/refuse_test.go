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
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/push"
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

func takeAllOrRefuse(ctx context.Context, tx pgx.Tx, m *yekbar.Message, lines []Order) error {
	errShort := errors.New("too few units, or no such product")
	var line Order
	err := pgx.BeginFunc(ctx, tx, func(nested pgx.Tx) error {
		for _, line = range lines {
			if line.Units < 1 {
				return yekbar.Permanent(errors.New("units must be positive"))
			}
			const take = `UPDATE stock SET units = units - $1 WHERE sku = $2 AND units >= $1`
			tag, err := nested.Exec(ctx, take, line.Units, line.SKU)
			if err != nil {
				return err
			}
			if tag.RowsAffected() == 0 {
				return errShort // undoes the earlier lines, and keeps the claim
			}
		}
		return nil
	})
	if errors.Is(err, errShort) {
		_, err = tx.Exec(ctx, `INSERT INTO refusals (order_id, sku) VALUES ($1, $2)`, m.ID, line.SKU)
	}
	return err
}

func TestARefusalUndoesTheEarlierLines(t *testing.T) {
	t.Parallel()
	pool, store := newStore(t)
	must.Get(pool.Exec(t.Context(), `CREATE TABLE refusals (order_id text, sku text)`))
	must.Get(pool.Exec(t.Context(), `INSERT INTO stock VALUES ('coffee', 1)`))
	consumer := must.Get(yekbar.NewConsumer("inventory", store, yekbar.JSON(takeAllOrRefuse), yekbar.Config{}))
	order := func(id string, coffees int) *yekbar.Message {
		return message(id, fmt.Sprintf(`[%s, {"sku": "coffee", "units": %d}]`, twoTeas, coffees))
	}

	wantOutcome(t, consumer, order("order-1", 5), yekbar.Applied)
	wantOutcome(t, consumer, order("order-1", 5), yekbar.Duplicate)
	wantPermanent(t, consumer, order("order-2", -1))
	wantNumber(t, pool, teaUnits, 100)

	wantOutcome(t, consumer, order("order-3", 1), yekbar.Applied)
	wantNumber(t, pool, teaUnits, 98)
	wantNumber(t, pool, coffeeUnits, 0)
	wantNumber(t, pool, `SELECT count(*) FROM refusals WHERE sku = 'coffee'`, 1)
}

func takeOrGiveUp(box *outbox.Outbox[pgx.Tx]) yekbar.Handler[pgx.Tx] {
	return yekbar.JSON(func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
		tag, err := tx.Exec(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2`, o.Units, o.SKU)
		if err != nil || tag.RowsAffected() > 0 {
			return err
		}
		if _, last := yekbar.AttemptOf(ctx, m); !last {
			return fmt.Errorf("no product %q", o.SKU) // it may still arrive
		}
		if _, err := tx.Exec(ctx, `INSERT INTO refusals (order_id, sku) VALUES ($1, $2)`, m.ID, o.SKU); err != nil {
			return err
		}
		return box.AddJSON(ctx, tx, "stock.refused", o.SKU, o) // topic, ordering key, payload
	})
}

func TestTheLastAttemptRefusesTheOrder(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/refuse.md"))
	shop.Exec(`CREATE TABLE refusals (order_id text, sku text)`)
	app, source := shop.Service()

	published := make(chan *yekbar.Message, 10)
	publisher := &push.Publisher{Send: func(_ context.Context, m *yekbar.Message, _ map[string]string) error {
		published <- m
		return nil
	}}
	box := app.Outbox(publisher)
	app.Consume("inventory", source, takeOrGiveUp(box), worker.Config{
		MaxAttempts: 3,
		Backoff:     yekbar.Backoff{Min: 10 * time.Millisecond},
	})
	shop.Start(app)

	shop.Send("order-7", `{"sku": "coffee", "units": 2}`)
	shop.Send("order-8", twoTeas)
	shop.AwaitNumber(teaUnits, 98)
	shop.AwaitNumber(`SELECT count(*) FROM refusals WHERE order_id = 'order-7'`, 1)

	select {
	case m := <-published:
		if m.Topic != "stock.refused" || m.OrderingKey != "coffee" {
			t.Errorf("a message about %q was published to %q, want the refusal of the coffee", m.OrderingKey, m.Topic)
		}
	case <-time.After(time.Minute):
		t.Error("the refusal was not published")
	}
}

// docs/develop/testing.md shows how to choose the attempt.
func TestATestChoosesTheLastAttempt(t *testing.T) {
	t.Parallel()
	pool, store := newStore(t)
	must.Get(pool.Exec(t.Context(), `CREATE TABLE refusals (order_id text, sku text)`))
	box := must.Get(outbox.New(store, outbox.Config{}))
	consumer := must.Get(yekbar.NewConsumer("inventory", store, takeOrGiveUp(box), yekbar.Config{}))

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
