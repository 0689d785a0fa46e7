package runbooks_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

func TestUnknownCalls(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/runbooks/unknown-calls.md")
	shop := manual.NewShop(t, page)
	shop.Exec(`CREATE TABLE payments (id text NOT NULL, status text)`)

	// The provider's gateway times out for the first two calls.
	var calls atomic.Int64
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if calls.Add(1) <= 2 {
			w.WriteHeader(http.StatusGatewayTimeout)
			return
		}
		_, _ = w.Write([]byte(`{"id": "pay_1018", "status": "paid"}`))
	}))
	t.Cleanup(provider.Close)

	paid := func(ctx context.Context, tx pgx.Tx, _ *effect.Call, answer []byte) error {
		_, err := tx.Exec(ctx, `INSERT INTO payments VALUES ($1::jsonb ->> 'id', $1::jsonb ->> 'status')`, string(answer))
		return err
	}
	app := service.New(shop.Store, service.Config{Logger: shop.Log.Logger(), Release: release})
	destination := effect.HTTP{URL: provider.URL}
	charges := app.Effect("charge-card", destination.Do, paid)
	shop.Start(app)
	for i, order := range []string{"order-1017", "order-1018"} {
		must.Succeed(t, pgx.BeginFunc(t.Context(), shop.Pool, func(tx pgx.Tx) error {
			return charges.PlanJSON(t.Context(), tx, order, map[string]any{"order": order, "cents": 900})
		}))
		awaitDead(t, app.Workers()[0], i+1)
	}

	page.Run("yekbar effects list")
	page.Run("yekbar effects show")
	page.Run("echo")
	page.Run("yekbar effects resolve")
	page.Run("yekbar effects resolve")
	shop.AwaitNumber(`SELECT count(*) FROM payments WHERE status = 'paid'`, 2)
	page.Await("yekbar effects list")
	if n := calls.Load(); n != 3 {
		t.Errorf("the provider got %d calls, want 3: only --again repeats a call", n)
	}
}
