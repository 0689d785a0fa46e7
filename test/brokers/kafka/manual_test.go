package kafka_test

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/brokerpage"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestTheManualsProgram(t *testing.T) {
	t.Parallel()
	page := brokerpage.Open(t, "docs/brokers/kafka.md", "examples/brokers/kafka")
	page.AddToPath(servers.Client(t, "kcat"))
	page.Setenv("YEKBAR_TEST_KAFKA", servers.Kafka(t))
	page.Rename("orders", "inventory")
	page.Warnings = []string{"the broker is unavailable"} // on a new cluster

	page.Prepare("docs/brokers/README.md")
	page.Run("export")
	page.SendTwice("echo")
}

func TestTheManualsPublisher(t *testing.T) {
	t.Parallel()
	s := brokerpage.NewService(t)
	ctx, app := t.Context(), s.App
	server, topic := servers.Kafka(t), servers.UniqueName("orders")
	brokers := strings.Split(strings.TrimPrefix(server, "kafka://"), ",")
	err := kafkabroker.EnsureTopics(ctx, kafkabroker.TopicConfig{
		Brokers: brokers, Topics: []string{topic}, Partitions: 3,
	})
	must.Succeed(t, err)

	source := service.OpenSource(ctx, app, kafkabroker.OpenSource, server+"/"+topic+"/"+topic)
	publisherURL := server

	publisher := service.OpenPublisher(ctx, app, kafkabroker.OpenPublisher, publisherURL)
	box := app.Outbox(publisher)
	s.RoundTrip(box, source, topic)
}

func TestTheManualsTwoTopics(t *testing.T) {
	t.Parallel()
	s := brokerpage.NewService(t)
	ctx, app := t.Context(), s.App
	server, first, second := servers.Kafka(t), servers.UniqueName("web"), servers.UniqueName("shop")
	source := service.OpenSource(ctx, app, kafkabroker.OpenSource, server+"/"+first+","+second+"/"+first+"?ensure=true")

	publisher := service.OpenPublisher(ctx, app, kafkabroker.OpenPublisher, server)
	box := app.Outbox(publisher)
	s.TwoTopics(box, source, first, second)
}
