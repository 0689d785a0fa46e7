package rabbit_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestKilledLeader kills the leader of a queue on three nodes, twice, while a publisher and
// two workers are busy. Each confirmed message must take effect once.
func TestKilledLeader(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	nodes := servers.StartRabbitMQCluster(t, servers.Options{Version: servers.Newest})
	s := subscribe(t, nodes[0].URL(), rabbitbroker.SourceConfig{Ensure: true})
	var hosts []string
	for _, node := range nodes {
		hosts = append(hosts, connection(t, node.URL()).Hosts...)
	}
	db := newDatabase()
	for i := range 2 { // one worker is connected to the first leader, and one is not
		s.config.Connection.Hosts = slices.Concat(hosts[i:], hosts[:i])
		db.work(t, s.source(t), slog.New(slog.DiscardHandler))
	}
	s.config.Connection.Hosts = hosts

	var confirmed atomic.Int64
	var publishing sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	defer publishing.Wait()
	defer cancel()
	p := s.publisher(t)
	publishing.Go(func() {
		for wait.For(ctx, 20*time.Millisecond) { // like the outbox, it repeats what has failed
			n := int(confirmed.Load())
			switch err := p.Publish(ctx, messages(s.topic, n+1, n+20)); {
			case err == nil:
				confirmed.Add(20)
			case ctx.Err() == nil && !errors.Is(err, broker.ErrOutage):
				t.Logf("a failure that counts as an attempt: %v", err)
			}
		}
	})
	goesOn := func() {
		t.Helper()
		n := int(confirmed.Load())
		db.awaitOnce(t, n+1, n+200)
	}

	for range 2 {
		state := ctl(t, nodes[0], "list_queues", "leader", "online")
		leader := slices.IndexFunc([]int{0, 1, 2}, func(i int) bool { return strings.Contains(state, "\n"+servers.RabbitMQNode(i)) })
		if leader < 0 || strings.Count(state, "@") != 4 {
			t.Fatalf("want a leader and three replicas, but rabbitmqctl printed:\n%s", state)
		}
		goesOn()
		if err := nodes[leader].Kill(); err != nil {
			t.Fatal(err)
		}
		goesOn()
		if err := nodes[leader].Restart(); err != nil {
			t.Fatal(err)
		}
		goesOn()
	}
	cancel()
	publishing.Wait()
	db.awaitOnce(t, 1, int(confirmed.Load()))
	t.Logf("%d messages", confirmed.Load())
}
