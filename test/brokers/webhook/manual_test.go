package webhook

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/brokerpage"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/webhook"
)

func TestTheManualsProgram(t *testing.T) {
	t.Parallel()
	page := brokerpage.Open(t, "docs/brokers/webhooks.md", "examples/brokers/webhooks")
	page.AddToPath(servers.Client(t, "curl"))
	page.AddToPath(servers.Client(t, "openssl"))
	page.Replace("127.0.0.1:8080", fmt.Sprint("127.0.0.1:", must.Get(servers.FreePort())))

	page.Prepare("docs/brokers/README.md")
	page.Run("export")
	page.SendTwice("body=")
}

func TestTheManualsPublisher(t *testing.T) {
	t.Parallel()
	s := brokerpage.NewService(t)
	ctx, app := t.Context(), s.App
	const secret = "whsec_YW4gZXhhbXBsZSwgbm90IGEgcmVhbCBzZWNyZXQh"
	address := fmt.Sprint("127.0.0.1:", must.Get(servers.FreePort()))
	publisherURL := "http://" + address + "/hooks/{topic}?secret=" + secret

	source, err := webhook.New(webhook.Config{
		Topic:   "orders",
		Format:  webhook.Standard,
		Secrets: []string{secret},
	})
	app.Check(err) // app.Run returns the error
	mux := http.NewServeMux()
	mux.Handle("/hooks/orders", source)
	app.Serve(&http.Server{Addr: address, Handler: mux, ReadTimeout: 10 * time.Second})

	publisher := service.OpenPublisher(ctx, app, webhook.OpenPublisher, publisherURL)
	box := app.Outbox(publisher)
	s.RoundTrip(box, source, "orders")
}
