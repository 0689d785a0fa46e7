package redis_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestProcesses runs brokersuite's scenarios with worker processes that are killed.
func TestProcesses(t *testing.T) {
	brokersuite.Run(t, brokersuite.Fixture{
		Shared:  servers.Redis,
		Start:   func(t testing.TB) *servers.Server { return servers.StartRedis(t, servers.Options{}) },
		Prepare: prepare,
		Lease:   lease,
	})
}

// lease is long enough for a busy machine to extend in time.
const lease = 3 * time.Second

func prepare(t testing.TB, server string) brokersuite.Subscription {
	t.Helper()
	s := newSubscription(t, server, lease)
	p, err := redisbroker.OpenPublisher(t.Context(), server)
	if err != nil {
		t.Fatal(err)
	}
	return brokersuite.Subscription{
		// With a small pool, connections that are added after a restart don't look like a
		// leak.
		SourceURL: fmt.Sprintf("%s/%s/%s?lease=%v&pool=6", server, s.config.Stream, s.config.Group, lease),
		Publisher: p,
		Topic:     s.config.Stream,
		Left:      s.left,
		// The consumer that owns entries that were given back belongs to no process.
		Consumers: func(ctx context.Context) (int, error) {
			consumers, err := s.client.XInfoConsumers(ctx, s.config.Stream, s.config.Group).Result()
			n := 0
			for _, c := range consumers {
				if !strings.HasSuffix(c.Name, "-returned") {
					n++
				}
			}
			return n, err
		},
	}
}

// left returns how many entries are not acknowledged. It counts them itself, because Redis
// 6.2 does not tell a group's lag.
func (s *subscription) left(ctx context.Context) (int, error) {
	groups, err := s.client.XInfoGroups(ctx, s.config.Stream).Result()
	if err != nil || len(groups) != 1 {
		return 0, fmt.Errorf("%d groups: %w", len(groups), err)
	}
	unread, err := s.client.XRange(ctx, s.config.Stream, "("+groups[0].LastDeliveredID, "+").Result()
	return int(groups[0].Pending) + len(unread), err
}
