package redis_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestAPublisherNeedsALogOrAReplica(t *testing.T) {
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{Settings: map[string]string{"appendonly": "no", "repl-diskless-sync-delay": "0"}}).URL()
	open := func(options string) error {
		p, err := redisbroker.OpenPublisher(t.Context(), server+options)
		if err != nil {
			return err
		}
		return p.Close(t.Context())
	}

	for _, options := range []string{"", "?max_size=1000"} {
		if err := open(options); !strings.Contains(fmt.Sprint(err), "CONFIG SET appendonly yes") || errors.Is(err, broker.ErrOutage) {
			t.Fatalf("with the options %q, OpenPublisher returned %v; want a refusal", options, err)
		}
	}
	must.Succeed(t, open("?allow_volatile=true"))

	master := strings.Replace(strings.TrimPrefix(server, "redis://"), ":", " ", 1)
	replica := servers.StartRedis(t, servers.Options{Settings: map[string]string{"replicaof": master}})
	await.Success(t, func() error { return open("") })

	// A service that starts just now must wait for the replica, and not end.
	do(t, connect(t, replica.URL()), "REPLICAOF", "NO", "ONE")
	await.Success(t, func() error {
		if err := open(""); !errors.Is(err, broker.ErrOutage) {
			return fmt.Errorf("without its replica, OpenPublisher returned %q; want an outage", fmt.Sprint(err))
		}
		return nil
	})
}

func TestAPublisherThatStartsInAnOutageChecksTheLogLater(t *testing.T) {
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{Settings: map[string]string{"appendonly": "no"}}).URL()
	var isUp atomic.Bool
	client := redis.NewClient(&redis.Options{
		Addr:          strings.TrimPrefix(server, "redis://"),
		MaxRetries:    -1,
		DialerRetries: 1,
		Dialer: func(ctx context.Context, network, address string) (net.Conn, error) {
			if !isUp.Load() {
				return nil, errors.New("the server is down")
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		},
	})
	t.Cleanup(func() { _ = client.Close() })

	p, err := redisbroker.NewPublisher(t.Context(), client, redisbroker.PublisherConfig{MaxSize: 1 << 20, CreateStreams: true})
	if err != nil {
		t.Fatal(err)
	}
	isUp.Store(true)

	await.Success(t, func() error {
		err := p.Publish(t.Context(), []*yekbar.Message{{ID: "1", Topic: "orders"}})
		if err == nil {
			t.Fatal("the message was published")
		}
		if errors.Is(err, broker.ErrOutage) && strings.Contains(err.Error(), "CONFIG SET appendonly yes") {
			return nil
		}
		return err
	})
}
