// Package redis_test tests redisbroker with real servers.
package redis_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(brokersuite.Main(m, openURL)) }

func openURL(ctx context.Context, url string) (broker.Source, error) {
	return redisbroker.OpenSource(ctx, url)
}

// waitTimeout limits each wait.
const waitTimeout = 90 * time.Second

func connect(t testing.TB, url string) *redis.Client {
	t.Helper()
	o, err := redis.ParseURL(url)
	if err != nil {
		t.Fatal(err)
	}
	client := redis.NewClient(o)
	t.Cleanup(func() {
		if err := client.Close(); err != nil {
			t.Error(err)
		}
	})
	return client
}

// do sends a command that must succeed.
func do(t testing.TB, client redis.UniversalClient, args ...any) {
	t.Helper()
	if err := client.Do(t.Context(), args...).Err(); err != nil {
		t.Fatalf("%v: %v", args[0], err)
	}
}

// A subscription is a stream and a consumer group that only one test uses.
type subscription struct {
	client redis.UniversalClient
	config redisbroker.SourceConfig
}

func newSubscription(t testing.TB, url string, lease time.Duration) *subscription {
	t.Helper()
	return newSubscriptionWith(t, connect(t, url), lease)
}

func newSubscriptionWith(t testing.TB, client redis.UniversalClient, lease time.Duration) *subscription {
	t.Helper()
	servers.Lease(t, lease)
	s := &subscription{
		client: client,
		config: redisbroker.SourceConfig{Stream: servers.UniqueName("orders"), Group: "inventory", Lease: lease},
	}
	if err := redisbroker.EnsureGroup(t.Context(), s.client, s.config); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		if err := s.client.Del(ctx, s.config.Stream).Err(); err != nil {
			t.Errorf("delete the test's stream: %v", err)
		}
	})
	return s
}

func (s *subscription) source(t testing.TB) *redisbroker.Source {
	t.Helper()
	source, err := redisbroker.NewSource(t.Context(), s.client, s.config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { brokersuite.CloseSource(t, source) })
	return source
}

func (s *subscription) publisher(t testing.TB) *redisbroker.Publisher {
	t.Helper()
	p, err := redisbroker.NewPublisher(t.Context(), s.client, redisbroker.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func (s *subscription) publish(t testing.TB, n int) {
	t.Helper()
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprintf("m-%d", i+1), Topic: s.config.Stream, Payload: []byte("x")}
	}
	if err := s.publisher(t).Publish(t.Context(), ms); err != nil {
		t.Fatal(err)
	}
}

// recreate deletes the stream, and creates it again in a later millisecond of the server's
// clock. Within the same one, new entries would get the IDs of deleted ones, and nothing in
// Redis tells the two streams apart.
func (s *subscription) recreate(ctx context.Context) error {
	if err := s.client.Del(ctx, s.config.Stream).Err(); err != nil {
		return err
	}
	deleted, err := s.client.Time(ctx).Result()
	for now := deleted; err == nil && now.UnixMilli() <= deleted.UnixMilli(); {
		now, err = s.client.Time(ctx).Result()
	}
	return errors.Join(err, redisbroker.EnsureGroup(ctx, s.client, s.config))
}

func (s *subscription) fixture() *brokertest.Fixture {
	return &brokertest.Fixture{
		Source: func(ctx context.Context) (broker.Source, error) {
			return redisbroker.NewSource(ctx, s.client, s.config)
		},
		Publisher: func(ctx context.Context) (broker.Publisher, error) {
			return redisbroker.NewPublisher(ctx, s.client, redisbroker.PublisherConfig{})
		},
		Topic:      s.config.Stream,
		Unroutable: servers.UniqueName("nowhere"),
		PublishUndecodable: func(ctx context.Context) ([]byte, error) {
			bad := []byte(`{"specversion":"1.0","id":`)
			return bad, s.client.XAdd(ctx, &redis.XAddArgs{Stream: s.config.Stream,
				Values: []any{"content-type", "application/cloudevents+json", "data", bad}}).Err()
		},
		Recreate:     s.recreate,
		HeaderValues: [][]byte{{0xff, 0, 1, '\r', '\n'}, []byte("é"), []byte(" a  b: c%41 ")},
	}
}

// runSuite runs the suite of all adapters. Its callers are not parallel, because it counts
// the goroutines of the process.
func runSuite(t *testing.T, url string) {
	t.Helper()
	brokersuite.RunChecks(t, lease, func(t *testing.T, lease time.Duration) *brokertest.Fixture {
		return newSubscription(t, url, lease).fixture()
	})
}

func TestRedisSuite(t *testing.T) { runSuite(t, servers.Redis(t)) }

func TestValkeySuite(t *testing.T) { runSuite(t, servers.Valkey(t)) }

// TestRedisSuiteRESP2 runs the suite with the older protocol, whose replies have another
// form.
func TestRedisSuiteRESP2(t *testing.T) {
	servers.Long(t)
	runSuite(t, servers.Redis(t)+"?protocol=2")
}

// TestRedisOutage runs the suite's check of an outage with a server that is killed.
func TestRedisOutage(t *testing.T) {
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{Fsync: true})
	brokertest.RunOutage(t, func(t *testing.T) *brokertest.Fixture {
		f := newSubscription(t, server.URL(), lease).fixture()
		f.Stop, f.Start = server.Kill, server.Restart
		f.AcksSurvive = true
		return f
	})
}
