package recovery_test

import (
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

// The page's queries run in test/program/examples.
func TestScaleToZero(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/scale-to-zero.md")
	shop := manual.NewShop(t, page)
	store := shop.Store

	app := service.New(store, service.Config{ScalesToZero: true})
	source := service.OpenSource(t.Context(), app, natsbroker.OpenSource, shop.SourceURL())
	app.Consume("inventory", source, yekbar.JSON(takeStock))
	stop := shop.Start(app)
	shop.Send("order-1", tea(2))
	shop.AwaitNumber(teaInStock, 98)
	shop.AwaitNumber(`SELECT least(count(*), 1) FROM yekbar.worker_minutes`, 1) // they carry the setting
	stop()
	ageSignsOfLife(shop)
	page.Await("yekbar status")
}
