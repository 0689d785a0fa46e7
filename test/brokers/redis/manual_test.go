package redis_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/brokerpage"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestTheManualsProgram(t *testing.T) {
	t.Parallel()
	page := brokerpage.Open(t, "docs/brokers/redis.md", "examples/brokers/redis")
	page.AddToPath(servers.Client(t, "redis-cli"))
	page.Setenv("YEKBAR_TEST_REDIS", servers.Redis(t))
	page.Rename("orders")

	page.Prepare("docs/brokers/README.md")
	page.Run("export")
	page.SendTwice("redis-cli")
}

func TestTheManualsPublisher(t *testing.T) {
	t.Parallel()
	s := brokerpage.NewService(t)
	ctx, app := t.Context(), s.App
	server, topic := servers.Redis(t), servers.UniqueName("orders")
	source := service.OpenSource(ctx, app, redisbroker.OpenSource, server+"/"+topic+"/inventory?ensure=true")
	publisherURL := server

	publisher := service.OpenPublisher(ctx, app, redisbroker.OpenPublisher, publisherURL)
	box := app.Outbox(publisher)
	s.RoundTrip(box, source, topic)
}

func TestTheManualsEntryWithoutPayload(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.Redis(t), servers.LongLease)
	do(t, s.client, "XADD", s.config.Stream, "*", "event_id", "e-1", "sku", "tea", "units", 2)
	do(t, s.client, "XADD", s.config.Stream, "*", "units", 2, "sku", "tea", "event_id", "e-1")
	source := openSource(t, servers.Redis(t)+"/"+s.config.Stream+"/inventory?payload_field=*&id_field=event_id")

	type Order struct {
		SKU   string `json:"sku"`
		Units int    `json:"units,string"`
	}
	takeStock := func(_ context.Context, _ *memstore.Tx, m *yekbar.Message, o Order) error {
		if m.ID != "e-1" || o != (Order{"tea", 2}) {
			t.Errorf("the message %q has %+v", m.ID, o)
		}
		return nil
	}
	consumer := must.Get(yekbar.NewConsumer("inventory", memtest.New(), yekbar.JSON(takeStock), yekbar.Config{}))

	for i, want := range []yekbar.Outcome{yekbar.Applied, yekbar.Duplicate} {
		result, err := consumer.Process(t.Context(), brokersuite.Message(t, brokersuite.Receive(t, source, 1)[0]))
		if err != nil || result.Outcome != want {
			t.Errorf("entry %d: %+v, %v", i+1, result, err)
		}
	}
}

func TestTheManualsOwnClient(t *testing.T) {
	t.Parallel()
	s := brokerpage.NewService(t)
	ctx, app := t.Context(), s.App
	server := servers.StartRedis(t, servers.Options{}).URL() // the code names its stream
	client := redis.NewClient(must.Get(redis.ParseURL(server)))
	t.Cleanup(func() { _ = client.Close() })

	group := redisbroker.SourceConfig{Stream: "orders", Group: "inventory"}
	app.Check(redisbroker.EnsureGroup(ctx, client, group))
	source := app.Source(redisbroker.NewSource(ctx, client, group))

	publisher := service.OpenPublisher(ctx, app, redisbroker.OpenPublisher, server)
	box := app.Outbox(publisher)
	s.RoundTrip(box, source, "orders")
}

// The page on the package push reads a Redis list.
func TestTheManualsPushProgram(t *testing.T) {
	t.Parallel()
	page := brokerpage.Open(t, "docs/brokers/push.md", "examples/brokers/push")
	page.AddToPath(servers.Client(t, "redis-cli"))
	page.Setenv("YEKBAR_TEST_REDIS", servers.StartRedis(t, servers.Options{}).URL()) // the program names its list

	page.Prepare("docs/brokers/README.md")
	page.Run("export")
	page.SendTwice("redis-cli")
}

func TestTheManualsPushPublisher(t *testing.T) {
	t.Parallel()
	s := brokerpage.NewService(t)
	app, list := s.App, servers.UniqueName("orders")
	client := redis.NewClient(must.Get(redis.ParseURL(servers.Redis(t))))
	t.Cleanup(func() { _ = client.Close() })
	receive := func(ctx context.Context, source *push.Source) error {
		for {
			popped, err := client.BLPop(ctx, time.Second, list).Result()
			if err == nil {
				err = source.Handle(ctx, push.Item{Message: &yekbar.Message{Payload: []byte(popped[1])}})
			}
			if err != nil && !errors.Is(err, redis.Nil) {
				return err
			}
		}
	}

	publisher := &push.Publisher{
		Send: func(ctx context.Context, m *yekbar.Message, attributes map[string]string) error {
			return client.RPush(ctx, m.Topic, m.Payload).Err()
		},
	}
	box := app.Outbox(publisher)
	s.RoundTrip(box, app.Source(push.New(push.Config{Subscription: list, Loop: receive})), list)
}
