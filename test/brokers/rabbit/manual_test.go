package rabbit_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/brokerpage"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestTheManualsProgram(t *testing.T) {
	t.Parallel()
	page := brokerpage.Open(t, "docs/brokers/rabbitmq.md", "examples/brokers/rabbitmq")
	page.AddToPath(servers.Client(t, "amqp-publish"))
	page.Setenv("YEKBAR_TEST_RABBITMQ", servers.RabbitMQ(t))
	page.Rename("orders", "inventory", "shop")

	page.Prepare("docs/brokers/README.md")
	page.Run("export")
	page.SendTwice("amqp-publish")
}

func TestTheManualsPublisher(t *testing.T) {
	t.Parallel()
	s := brokerpage.NewService(t)
	ctx, app := t.Context(), s.App
	server, topic := servers.RabbitMQ(t), servers.UniqueName("orders")
	source := service.OpenSource(ctx, app, rabbitbroker.OpenSource, server+"?ensure=true&queue="+topic+"&exchange="+topic)
	publisherURL := server + "?exchange=" + topic

	publisher := service.OpenPublisher(ctx, app, rabbitbroker.OpenPublisher, publisherURL)
	box := app.Outbox(publisher)
	s.RoundTrip(box, source, topic)
}
