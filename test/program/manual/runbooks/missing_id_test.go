package runbooks_test

import (
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestADeadLetterGetsItsMissingID(t *testing.T) {
	t.Parallel()
	page := &manual.Page{Terminal: manual.NewTerminal(t)}
	page.AddToPath(servers.Build(t, "cmd/yekbar"))
	shop := manual.NewShop(t, page)
	app, source := shop.Service()
	config := yekbar.Config{ID: yekbar.FromJSON("event_id").ID}
	app.Consume("inventory", source, yekbar.JSON(takeStock), config)
	shop.Start(app)

	shop.Send("", `{"sku": "tea", "units": 2}`)
	page.Setenv("NAME", awaitLogged(t, shop, `message=(sha256:raw:\S+) reason=identity`))

	page.Must(`yekbar dead replay inventory "$NAME" --reason 'as it is'`)
	await.True(t, time.Minute, "the plain replay has died, and names its cure", func() bool {
		return strings.Contains(shop.Log.String(), "replay it with a corrected payload")
	})

	page.Must(`echo '{"event_id": "e-7", "sku": "tea", "units": 2}' > order.json`)
	page.Must(`yekbar dead replay inventory "$NAME" --payload order.json --reason 'added the ID'`)
	shop.AwaitNumber(`SELECT units FROM stock`, 98)

	shop.Send("", `{"event_id": "e-7", "sku": "tea", "units": 2}`+"\n")
	await.True(t, time.Minute, "the copy is a duplicate", func() bool { return app.Workers()[0].Stats().Duplicates == 1 })
	shop.AwaitNumber(`SELECT units FROM stock`, 98)
}
