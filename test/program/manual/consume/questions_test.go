package consume_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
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
	clears := app.Effect("clear-cache", do, nil, effect.Config{Repeat: effect.Forever})

	takeAndClear := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
		if err := takeStock(ctx, tx, m, o); err != nil {
			return err
		}
		return clears.PlanJSON(ctx, tx, "", o) // "" derives the effect's ID from the message
	}
	app.Consume("inventory", source, yekbar.JSON(takeAndClear))
	shop.Start(app)

	shop.Send("order-2", twoTeas)
	shop.AwaitNumber(`SELECT count(*) FROM seen WHERE units = 98`, 1)
	shop.Send("order-3", twoTeas)
	shop.AwaitNumber(`SELECT count(*) FROM seen WHERE units = 96`, 1)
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

func deadIDs(ctx context.Context, store *pgxstore.Store) (ids []string, _ error) {
	for m, err := range store.Held(ctx, yekbar.HeldFilter{Consumer: "inventory", State: yekbar.StateDead}) {
		if err != nil {
			return nil, err
		}
		ids = append(ids, m.MessageID)
	}
	return ids, nil
}

func TestAnOperatorsWorkFromGo(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/questions.md"))
	ctx, store := t.Context(), shop.Store
	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock), worker.Config{MaxAttempts: 1})
	shop.Start(app)
	shop.Send("order-7", `{"sku": "coffee", "units": 2}`)
	shop.AwaitNumber(countClaims("order-7", "dead"), 1)

	by := yekbar.Actor{Name: "ada", Reason: "added coffee"}

	err := store.SetPaused(ctx, "inventory", true, by)
	must.Succeed(t, err)

	consumers, err := store.Consumers(ctx)
	must.Succeed(t, err)
	if len(consumers) != 1 || consumers[0].Dead != 1 || !consumers[0].Paused {
		t.Errorf("got %+v, want a paused consumer with one dead letter", consumers)
	}

	dead, err := deadIDs(ctx, store)
	must.Succeed(t, err)
	if !slices.Equal(dead, []string{"order-7"}) {
		t.Errorf("the dead letters are %q, want order-7", dead)
	}

	shop.Exec(`INSERT INTO stock VALUES ('coffee', 50)`)
	must.Succeed(t, store.SetPaused(ctx, "inventory", false, by))
	err = store.Replay(ctx, "inventory", "order-7", nil, by)
	must.Succeed(t, err)
	shop.AwaitNumber(coffeeUnits, 48)
	shop.AwaitNumber(`SELECT count(*) FROM yekbar.audit_log WHERE actor = 'ada'`, 3)

	// The page warns that the store accepts a name that no consumer has.
	must.Succeed(t, store.SetPaused(ctx, "inventroy", true, by))
}

// Messages wait more often than MaxAttempts allows by default. They are few, because their pause is
// shorter than the page's.
func TestMessagesWaitForLateData(t *testing.T) {
	t.Parallel()
	const orders, waits, pause = 15, 11, time.Millisecond
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/questions.md"))
	app, source := shop.Service()

	notYet := func() error {
		return yekbar.RetryAfter(errors.New("the price is not known yet"), pause)
	}
	takeWhenPriced := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
		if attempt, _ := yekbar.AttemptOf(ctx, m); attempt <= waits {
			return notYet()
		}
		return takeStock(ctx, tx, m, o)
	}
	patient := worker.Config{MaxAttempts: 1440}
	app.Consume("inventory", source, yekbar.JSON(takeWhenPriced), patient)

	for i := range orders {
		shop.Send(fmt.Sprint("late-", i), twoTeas)
	}
	shop.Start(app)
	shop.AwaitNumber(`SELECT units FROM stock WHERE sku = 'tea'`, 100-2*orders)
}

func TestOneServiceReadsTwoKindsOfBroker(t *testing.T) {
	t.Parallel()
	shop := manual.NewShop(t, manual.Open(t, "docs/consume/questions.md"))
	app, source := shop.Service()
	other := membroker.New(membroker.Config{})
	app.Consume("inventory", source, yekbar.JSON(takeStock))
	app.Consume("partner-inventory", other.Source("orders"), yekbar.JSON(takeStock))
	shop.Start(app)

	shop.Send("order-1", twoTeas)
	order := &yekbar.Message{ID: "order-2", Topic: "orders", Payload: []byte(twoTeas)}
	must.Succeed(t, other.Publisher().Publish(t.Context(), []*yekbar.Message{order}))
	shop.AwaitNumber(`SELECT units FROM stock WHERE sku = 'tea'`, 96)
}
