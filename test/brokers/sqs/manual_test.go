package sqs_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/brokerpage"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestTheManualsProgram(t *testing.T) {
	t.Parallel()
	page := brokerpage.Open(t, "docs/brokers/sqs.md", "examples/brokers/sqs")
	page.AddToPath(servers.Client(t, "curl"))
	page.Setenv("YEKBAR_TEST_ELASTICMQ", servers.ElasticMQ(t))
	page.Rename("orders")

	page.Prepare("docs/brokers/README.md")
	page.Run("export")
	page.Run("curl")
	page.SendTwice("curl")
}

func TestTheManualsPublisher(t *testing.T) {
	t.Parallel()
	s := brokerpage.NewService(t)
	ctx, app := t.Context(), s.App
	server, name := servers.ElasticMQ(t), servers.UniqueName("orders")
	app.Check(sqsbroker.EnsureQueue(ctx, connect(server), sqsbroker.QueueConfig{Name: name}))
	publisherURL := server + "/" + name + "?username=test&password=test"
	source := service.OpenSource(ctx, app, sqsbroker.OpenSource, publisherURL)

	publisher := service.OpenPublisher(ctx, app, sqsbroker.OpenPublisher, publisherURL)
	box := app.Outbox(publisher)
	s.RoundTrip(box, source, name)
}
