package runbooks_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func TestUnhealthy(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	servers.Slot(t)
	page := manual.Open(t, "docs/runbooks/unhealthy.md")
	database := servers.StartPostgreSQL(t, servers.Options{})
	shop := manual.NewShopIn(t, page, database.URL())

	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock), worker.Config{Release: release})
	app.ServeProbes(&http.Server{Addr: "127.0.0.1:0"})
	stop := shop.Start(app)
	page.Replace("localhost:8081", awaitLogged(t, shop, `listening address=(\S+)`))
	shop.Send("order-1", oneTea)
	shop.AwaitNumber(teaInStock, 99)

	must.Succeed(t, database.Stop())
	sendOrders(shop, 2, 5, oneTea)
	page.Await("curl")
	must.Succeed(t, database.Restart())
	shop.AwaitNumber(teaInStock, 95)
	await.Success(t, app.Health)

	must.Succeed(t, shop.NATS.Stop())
	await.True(t, time.Minute, "the worker reports the outage", func() bool {
		return strings.Contains(fmt.Sprint(app.Health()), `"inventory": broker:`)
	})
	must.Succeed(t, shop.NATS.Restart())

	// The shop's own publisher may not have reconnected yet.
	send := func(first, last int) {
		page.Must(fmt.Sprintf("for n in $(seq %d %d); do go run ./send order-$n '%s'; done", first, last, oneTea))
	}
	send(6, 6)
	shop.AwaitNumber(teaInStock, 94)
	await.Success(t, app.Health)
	stop()

	broken := func(context.Context, pgx.Tx, *yekbar.Message) error {
		return errors.New("take stock: no warehouse is configured")
	}
	app, source = shop.Service()
	app.Consume("inventory", source, broken, worker.Config{Release: "v1.43.0"})
	send(7, 30)
	stop = shop.Start(app)
	page.Await("yekbar status")
	stop()

	startInventory(shop, worker.Config{})
	shop.AwaitNumber(teaInStock, 70)
}
