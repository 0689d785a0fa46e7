package sqlbroker_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/brokerpage"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestTheManualsProgram(t *testing.T) {
	t.Parallel()
	page := brokerpage.Open(t, "docs/brokers/queue-table.md", "examples/brokers/queue-table")
	page.Replace("go run ./examples/brokers/queue-table/enqueue", "'"+servers.Build(t, "examples/brokers/queue-table/enqueue")+"'")

	page.Prepare("docs/brokers/README.md")
	page.SendTwice("go run ./examples/brokers/queue-table/enqueue")
}

func TestTheManualsPublisher(t *testing.T) {
	t.Parallel()
	s := brokerpage.NewService(t)
	ctx, app := t.Context(), s.App
	db := must.Get(sqlstore.Open("pgx", s.Database))
	defer db.Close()
	queues := must.Get(sqlbroker.New(db, schema.PostgreSQL, sqlbroker.Config{}))
	source := app.Source(sqlbroker.NewSource(ctx, queues, sqlbroker.SourceConfig{Queue: "orders"}))

	publisher := app.Publisher(sqlbroker.NewPublisher(queues, sqlbroker.PublisherConfig{}))
	box := app.Outbox(publisher)
	s.RoundTrip(box, source, "orders")
}
