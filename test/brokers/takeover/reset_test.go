package takeover

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A resettable is a site after a move: the old service has handled five orders, and the new one
// three.
type resettable struct {
	*Site
	URL   string
	Send  func(n int)
	reset func() // the subscription then begins with the first message
	purge func() // deletes all messages
}

func TestASubscriptionThatIsResetAfterAMove(t *testing.T) {
	servers.Long(t)
	for name, move := range map[string]func(*testing.T) resettable{"Kafka": movedKafka, "NATS": movedNATS, "Redis": movedRedis} {
		t.Run(name+" is refused, and returns to its position", func(t *testing.T) {
			s := move(t)
			s.reset()
			s.Send(2)
			s.WantRefusal(Release{Source: s.URL}, "yekbar rewind billing")
			s.wantRewind("moved forward", s.URL)
			s.runUntil(Release{Source: s.URL}, 5)
		})
		t.Run(name+" applies the old messages if a person insists", func(t *testing.T) {
			s := move(t)
			s.reset()
			s.WantRefusal(Release{Source: s.URL}, "--apply-again")
			s.wantRewind("will be applied", s.URL, "--apply-again")
			s.runUntil(Release{Source: s.URL}, 8)
		})
		t.Run(name+" starts if the old messages are deleted", func(t *testing.T) {
			s := move(t)
			s.purge()
			s.reset()
			s.Send(2)
			s.runUntil(Release{Source: s.URL}, 5)
		})
	}
}

func movedKafka(t *testing.T) resettable {
	s := moved(t)
	var first int64
	return resettable{
		Site: s.Site, URL: s.URL(""),
		Send:  func(n int) { s.Send(0, n, 0) },
		reset: func() { s.commit(first) },
		purge: func() {
			first = 8
			must.Get(s.Admin.DeleteRecords(t.Context(), must.Get(s.Admin.ListEndOffsets(t.Context(), s.Orders)).Offsets()))
		},
	}
}

func movedNATS(t *testing.T) resettable {
	t.Parallel()
	server, name := servers.NATS(t), servers.UniqueName("orders")
	connection := must.Get(natsbroker.Connect(server))
	t.Cleanup(connection.Close)
	js := must.Get(jetstream.New(connection))
	stream := must.Get(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name}))

	s := resettable{
		Site: newSite(t, opener(natsbroker.OpenSource)), URL: server + "/" + name + "/billing?ensure=true",
		Send:  sender(func(payload []byte) { must.Get(js.Publish(t.Context(), name, payload)) }),
		reset: func() { must.Succeed(t, stream.DeleteConsumer(t.Context(), "billing")) },
		purge: func() { must.Succeed(t, stream.Purge(t.Context())) },
	}
	s.Send(8)
	must.Get(stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "old", DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: 6}))
	s.runUntil(Release{Source: s.URL + "&start_after=old"}, 3)
	return s
}

func movedRedis(t *testing.T) resettable {
	t.Parallel()
	server, name := servers.Redis(t), servers.UniqueName("orders")
	client := redis.NewClient(must.Get(redis.ParseURL(server)))
	t.Cleanup(func() { _ = client.Close() })
	do := func(args ...any) { must.Succeed(t, client.Do(t.Context(), args...).Err()) }

	s := resettable{
		Site: newSite(t, opener(redisbroker.OpenSource)), URL: server + "/" + name + "/billing?ensure=true",
		Send:  sender(func(payload []byte) { do("XADD", name, "*", "data", payload) }),
		reset: func() { do("XGROUP", "DESTROY", name, "billing") },
		purge: func() { do("XTRIM", name, "MAXLEN", 0) },
	}
	s.Send(5)
	do("XGROUP", "CREATE", name, "billing", "$")
	s.Send(3)
	s.runUntil(Release{Source: s.URL, TakesOver: "a move"}, 3)
	return s
}

func opener[S broker.Source](open func(context.Context, string) (S, error)) brokersuite.Open {
	return func(ctx context.Context, url string) (broker.Source, error) { return open(ctx, url) }
}

// sender returns a function that publishes the next n orders.
func sender(publish func(payload []byte)) func(n int) {
	sent := 0
	return func(n int) {
		for range n {
			sent++
			publish(must.Get(json.Marshal(Order{fmt.Sprint(sent), "ada", sent})))
		}
	}
}
