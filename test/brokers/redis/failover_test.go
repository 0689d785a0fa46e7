package redis_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A masterAddress is the address to which the test's clients connect, as a DNS name for the
// master of two servers would be.
type masterAddress struct{ address atomic.Pointer[string] }

func (n *masterAddress) set(url string) {
	address := strings.TrimPrefix(url, "redis://")
	n.address.Store(&address)
}

func (n *masterAddress) client(t testing.TB) *redis.Client {
	t.Helper()
	client := redis.NewClient(&redis.Options{
		MaxRetries: -1,
		Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, *n.address.Load())
		},
	})
	t.Cleanup(func() {
		if err := client.Close(); err != nil {
			t.Error(err)
		}
	})
	return client
}

// TestRedisPlannedFailover makes the replica the master while a source waits for a message.
// Receive must return an outage, and then the message from the new master.
func TestRedisPlannedFailover(t *testing.T) {
	t.Parallel()
	o := servers.Options{Settings: map[string]string{"repl-diskless-sync-delay": "0"}} // the default is 5 s
	first, second := servers.StartRedis(t, o), servers.StartRedis(t, o)
	old, next := connect(t, first.URL()), connect(t, second.URL())
	host, port, err := net.SplitHostPort(strings.TrimPrefix(first.URL(), "redis://"))
	if err != nil {
		t.Fatal(err)
	}
	if err := next.ReplicaOf(t.Context(), host, port).Err(); err != nil {
		t.Fatal(err)
	}
	master := &masterAddress{}
	master.set(first.URL())
	s := newSubscriptionWith(t, master.client(t), time.Minute)
	await.True(t, waitTimeout, "the group on the replica", func() bool {
		groups, err := next.XInfoGroups(t.Context(), s.config.Stream).Result()
		return err == nil && len(groups) == 1
	})
	source := s.source(t)
	type result struct {
		ds  []broker.Delivery
		err error
	}
	came := make(chan result, 1)
	receive := func() {
		ds, err := source.Receive(t.Context(), 1)
		came <- result{ds, err}
	}
	go receive()
	await.True(t, waitTimeout, "the source's blocking read", func() bool {
		return strings.Contains(old.Info(t.Context(), "clients").Val(), "blocked_clients:1")
	})
	if err := old.Do(t.Context(), "FAILOVER").Err(); err != nil {
		t.Fatal(err)
	}
	await.True(t, waitTimeout, "the new master", func() bool {
		return strings.Contains(next.Info(t.Context(), "replication").Val(), "role:master")
	})
	// The source still connects to the old master.
	r := <-came
	if !errors.Is(r.err, broker.ErrOutage) || errors.Is(r.err, redisbroker.ErrNoGroup) {
		t.Fatalf("Receive returned %v, want ErrOutage", r.err)
	}
	master.set(second.URL())
	s.publish(t, 1)
	for {
		go receive()
		if r = <-came; r.err == nil {
			break
		}
		if !errors.Is(r.err, broker.ErrOutage) {
			t.Fatalf("Receive returned %v", r.err)
		}
	}
	brokersuite.Ack(t, r.ds...)
}

// TestRedisReplicaWithoutData asks a replica that has not copied any data yet. It has no
// group, but that must be an outage, not ErrNoGroup.
func TestRedisReplicaWithoutData(t *testing.T) {
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{})
	client := connect(t, server.URL())
	s := newSubscription(t, server.URL(), time.Minute)
	s.publish(t, 1)
	source := s.source(t)
	held := brokersuite.Receive(t, source, 1)[0]
	if err := client.FlushAll(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	port, err := servers.FreePort() // no master listens there
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Do(t.Context(), "REPLICAOF", "127.0.0.1", port).Err(); err != nil {
		t.Fatal(err)
	}
	_, positions := source.Positions(t.Context())
	_, receiving := source.Receive(t.Context(), 1)
	_, making := redisbroker.NewSource(t.Context(), client, s.config)
	for what, err := range map[string]error{"Positions": positions, "Receive": receiving, "NewSource": making, "Ack": held.Ack(t.Context())} {
		if !errors.Is(err, broker.ErrOutage) || errors.Is(err, broker.ErrLost) {
			t.Errorf("%s returned %v, want ErrOutage", what, err)
		}
	}
	if err := client.Do(t.Context(), "REPLICAOF", "NO", "ONE").Err(); err != nil {
		t.Fatal(err)
	}
}
