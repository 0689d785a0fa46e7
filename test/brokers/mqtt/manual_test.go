package mqtt_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/brokerpage"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestTheManualsProgram(t *testing.T) {
	t.Parallel()
	page := brokerpage.Open(t, "docs/brokers/mqtt.md", "examples/brokers/mqtt")
	page.AddToPath(servers.Client(t, "mosquitto_pub"))
	page.Setenv("YEKBAR_TEST_MOSQUITTO", servers.Mosquitto(t))
	page.Rename("orders", "inventory")
	page.Warnings = []string{"its limit for one session"}

	page.Prepare("docs/brokers/README.md")
	page.Run("export")
	page.SendTwice("mosquitto_pub")
}

func TestTheManualsPublisher(t *testing.T) {
	t.Parallel()
	s := brokerpage.NewService(t)
	ctx, app := t.Context(), s.App
	server, topic := servers.Mosquitto(t), servers.UniqueName("orders")
	source := service.OpenSource(ctx, app, mqttbroker.OpenSource, server+"/"+topic+"?client_id="+topic)
	publisherURL := server

	publisher := service.OpenPublisher(ctx, app, mqttbroker.OpenPublisher, publisherURL)
	box := app.Outbox(publisher)
	s.RoundTrip(box, source, topic)
}
