package runbooks_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

func TestADeadLetterGetsItsMissingID(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/reference/failures.md")
	shop := manual.NewShop(t, page)
	app, source := shop.Service()
	config := yekbar.Config{ID: yekbar.FromJSON("event_id").ID}
	app.Consume("inventory", source, yekbar.JSON(takeStock), config)
	shop.Start(app)

	shop.Send("", `{"sku": "tea", "units": 2}`)
	page.Shows("reason=identity", shop.Log)
	page.Setenv("NAME", regexp.MustCompile(`sha256:raw:\S+`).FindString(shop.Log.String()))

	page.Must(`yekbar dead replay inventory "$NAME" --reason 'as it is'`)
	await.True(t, time.Minute, "the plain replay has died, and names its cure", func() bool {
		return strings.Contains(shop.Log.String(), "replay it with a corrected payload")
	})

	page.Run("echo")
	page.Run("yekbar dead replay")
	shop.AwaitNumber(`SELECT units FROM stock`, 98)

	shop.Send("", `{"event_id": "e-7", "sku": "tea", "units": 2}`+"\n")
	await.True(t, time.Minute, "the copy is a duplicate", func() bool { return app.Workers()[0].Stats().Duplicates == 1 })
	shop.AwaitNumber(`SELECT units FROM stock`, 98)
}
