package nats

import (
	"testing"

	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/brokerpage"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestTheManualsProgram(t *testing.T) {
	t.Parallel()
	page := brokerpage.Open(t, "docs/brokers/nats.md", "examples/inventory")
	page.Replace("go run ./examples/inventory/send", "'"+servers.Build(t, "examples/inventory/send")+"'")
	page.Setenv("YEKBAR_TEST_NATS", servers.StartNATS(t, servers.Options{}).URL()) // the program names its stream

	page.Prepare("docs/brokers/README.md")
	page.Run("export")
	page.SendTwice("go run ./examples/inventory/send")
}

func TestTheManualsPublisher(t *testing.T) {
	t.Parallel()
	s := brokerpage.NewService(t)
	ctx, app := t.Context(), s.App
	server, topic := servers.NATS(t), servers.UniqueName("orders")
	source := service.OpenSource(ctx, app, natsbroker.OpenSource, server+"/"+topic+"/inventory?ensure=true&stream_subjects="+topic)
	publisherURL := server

	publisher := service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, publisherURL)
	box := app.Outbox(publisher)
	s.RoundTrip(box, source, topic)
}
