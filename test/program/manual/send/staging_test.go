package send_test

import (
	"context"
	"fmt"
	"regexp"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A snapshot of the disk equals its original. So production's database plays its own copy here.
func TestACopyForStaging(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/develop/staging.md")
	shop := manual.NewShop(t, page)

	var box *outbox.Outbox[pgx.Tx]
	var received *manual.Output
	newApp := func() *service.Service[pgx.Tx] {
		app := service.New(shop.Store, service.Config{Logger: shop.Log.Logger()})
		received = receiveStock(t, shop, app)
		box = app.Outbox(stockPublisher(t, shop, app))
		return app
	}
	add := func(units int) {
		check(t, shop.Store.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			return box.AddJSON(ctx, tx, "stock.taken", "", units)
		}))
	}

	stopProduction := shop.Start(newApp())
	add(1)
	awaitText(t, received, "stock.taken 1")
	stopProduction()
	add(2)

	page.Run("yekbar pause")
	shop.NATS = servers.StartNATS(t, servers.Options{})

	refusal := newApp().Run(t.Context())
	confirmation := regexp.MustCompile(`--confirm-move \d+`).FindString(fmt.Sprint(refusal))
	if confirmation == "" {
		t.Fatalf("the service has ended with %v, want a command that confirms the move", refusal)
	}
	page.Replace("--confirm-move 17", confirmation)
	page.Run("yekbar outbox retry")

	shop.Start(newApp())
	page.Run("yekbar resume")
	awaitText(t, received, "stock.taken 2")
}
