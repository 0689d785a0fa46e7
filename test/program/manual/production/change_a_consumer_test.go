package production_test

import (
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

func TestChangeAConsumer(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/change-a-consumer.md")
	shop := manual.NewShop(t, page)

	// The quickstart's name is replaced everywhere, also in the URL.
	withNewNames := func() *service.Service[pgx.Tx] {
		app := service.New(shop.Store, service.Config{Logger: shop.Log.Logger()})
		address := strings.Replace(shop.SourceURL(), "/inventory", "/warehouse", 1)
		source := service.OpenSource(t.Context(), app, natsbroker.OpenSource, address)
		app.Consume("warehouse", source, yekbar.JSON(takeStock))
		return app
	}
	wantRefusal := func(words string) {
		t.Helper()
		if err := withNewNames().Run(t.Context()); err == nil || !strings.Contains(err.Error(), words) {
			t.Fatalf("Run returned %v, want an error with %q", err, words)
		}
	}

	stopOld := startQuickstart(shop)
	wantRefusal("seems to replace")

	app, source := shop.Service()
	app.Consume("warehouse", source, yekbar.JSON(takeStock), worker.Config{
		FormerNames: []string{"inventory"},
	})
	stop := shop.Start(app)
	await.True(t, 2*time.Minute, "the new worker waits for the old one", func() bool {
		return strings.Contains(shop.Log.String(), "former name")
	})
	stopOld()
	shop.Send("order-1", twoTeas)
	awaitDuplicates(t, app, 1)
	stop()

	// A new durable consumer gets both copies of order-1 again.
	wantRefusal("is registered for")
	page.Run("yekbar consumers confirm warehouse --subscription")
	app = withNewNames()
	stop = shop.Start(app)
	awaitDuplicates(t, app, 2)
	stop()
	shop.AwaitNumber(teaInStock, 98)

	page.Run("yekbar consumers confirm warehouse --removed")
}

func awaitDuplicates(t *testing.T, app *service.Service[pgx.Tx], n int) {
	t.Helper()
	await.True(t, 2*time.Minute, "the copies are recognised", func() bool {
		return int(app.Workers()[0].Stats().Duplicates) >= n
	})
}
