package send_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/webhook"
)

func TestRelayAsACommand(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/send/relay.md")
	shop := manual.NewShop(t, page)
	app, source := shop.Service()
	box := app.OutboxWithoutRelay()
	app.Consume("inventory", source, takeAndTell(box))
	received := receiveStock(t, shop, app)
	shop.Start(app)
	shop.Send("order-1", `{"sku": "tea", "units": 2}`)
	shop.AwaitNumber(`SELECT count(*) FROM yekbar.outbox_messages`, 1)
	relay := page.Start("yekbar relay")
	awaitText(t, received, "stock.taken")
	relay.Stop()
}

// newShop returns a shop for a test that runs a page's code, but none of its commands.
func newShop(t *testing.T) *manual.Shop {
	return manual.NewShop(t, manual.Open(t, "docs/outbox.md"))
}

func stockPublisher(t *testing.T, shop *manual.Shop, app *service.Service[pgx.Tx]) broker.Publisher {
	return service.OpenPublisher(t.Context(), app, natsbroker.OpenPublisher, shop.NATS.URL())
}

func TestRelayWithRoutes(t *testing.T) {
	t.Parallel()
	shop := newShop(t)
	app := service.New(shop.Store, service.Config{Logger: shop.Log.Logger()})
	received, posted := receiveStock(t, shop, app), &manual.Output{}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintln(posted, r.URL.Path, r.Header.Get("Webhook-Signature"))
	}))
	t.Cleanup(server.Close)
	ctx, publisher := t.Context(), stockPublisher(t, shop, app)
	hookURL := server.URL + "/hooks/{topic}?secret=whsec_" + strings.Repeat("test", 10)

	partner := service.OpenPublisher(ctx, app, webhook.OpenPublisher, hookURL)
	box := app.Outbox(publisher, outbox.RelayConfig{
		Routes: []outbox.Route{{Pattern: "partner.>", To: partner}},
	})

	shop.Start(app)
	check(t, shop.Store.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		return errors.Join(box.AddJSON(ctx, tx, "partner.shipped", "", 1), box.AddJSON(ctx, tx, "stock.taken", "", 2))
	}))
	awaitText(t, posted, "/hooks/partner.shipped v1,")
	awaitText(t, received, "stock.taken 2")
}

func TestRelayThatListens(t *testing.T) {
	t.Parallel()
	shop := newShop(t)
	app := service.New(shop.Store, service.Config{Logger: shop.Log.Logger()})
	received := receiveStock(t, shop, app)
	pool, publisher := shop.Pool, stockPublisher(t, shop, app)

	// In every process that adds messages:
	store := pgxstore.New(pool, pgxstore.Config{Announce: true})

	// In every process that runs a relay. The command has the flag --listen.
	app.Outbox(publisher, outbox.RelayConfig{Listen: true})

	shop.Start(app)
	box, err := outbox.New(store, outbox.Config{})
	check(t, err)
	check(t, store.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		return box.AddJSON(ctx, tx, "stock.taken", "", 2)
	}))
	awaitText(t, received, "stock.taken 2")
}
