package consume_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func TestRetries(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/consume/retries.md")
	shop := manual.NewShop(t, page)

	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock), worker.Config{
		MaxAttempts: 2,
		Backoff:     yekbar.Backoff{Min: 10 * time.Minute, Max: time.Hour},
	})
	shop.Start(app)

	page.Run("go run ./send order-7")
	page.Await("yekbar parked list")
	page.Run("yekbar parked now")
	shop.AwaitNumber(countClaims("order-7", "dead"), 1)

	page.Run("psql")
	page.Run("yekbar dead replay")
	shop.AwaitNumber(coffeeUnits, 48)
	page.Await("yekbar find")
}

func TestRetryAfterChoosesTheWait(t *testing.T) {
	t.Parallel()
	_, store := newStore(t)
	handler := func(_ context.Context, _ pgx.Tx, _ *yekbar.Message, o Order) error {
		return yekbar.RetryAfter(fmt.Errorf("take stock: no product %q", o.SKU), time.Hour)
	}
	consumer := must.Get(yekbar.NewConsumer("inventory", store, yekbar.JSON(handler), yekbar.Config{}))

	_, err := consumer.Process(t.Context(), message("order-1", twoTeas))
	if pause, _ := yekbar.RetryPause(err); pause != time.Hour || !yekbar.CountsAsAttempt(err) {
		t.Errorf("got a pause of %v after %v; want a counted attempt, and one hour", pause, err)
	}
}
