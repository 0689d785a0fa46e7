package rabbit_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestSilentLeader stops the node that leads the queues, and has all connections. The servers
// have the setting that the manual asks for.
func TestSilentLeader(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	nodes := servers.StartRabbitMQCluster(t, servers.Options{Version: servers.Newest, Settings: map[string]string{"net_ticktime": "20"}})
	var hosts []string
	for _, node := range nodes {
		hosts = append(hosts, connection(t, node.URL()).Hosts...)
	}

	checks := map[string]func(*testing.T){}
	for name, singleActive := range map[string]bool{"unordered": false, "in order": true} {
		s := subscribe(t, nodes[0].URL(), rabbitbroker.SourceConfig{Ensure: true, SingleActive: singleActive})
		s.config.Connection.Hosts = hosts
		s.url = nodes[1].URL() // for deleting the queue
		db := newDatabase()
		db.work(t, s.source(t), slog.New(slog.DiscardHandler))
		p := s.publisher(t)
		if err := p.Publish(t.Context(), messages(s.topic, 1, 20)); err != nil {
			t.Fatal(err)
		}
		db.awaitOnce(t, 1, 20)

		checks[name] = func(t *testing.T) {
			began := time.Now()
			later := messages(s.topic, 21, 40)
			await.True(t, 4*time.Minute, "the confirmations", func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // as in a relay
				defer cancel()
				return p.Publish(ctx, later) == nil
			})
			t.Logf("published after %.0f s", time.Since(began).Seconds())

			for _, m := range later {
				await.True(t, 4*time.Minute, "the effect of "+m.ID, func() bool {
					effects, _ := db.Get(m.ID)
					return len(effects) > 0
				})
			}
			db.awaitOnce(t, 1, 40)
			t.Logf("applied after %.0f s", time.Since(began).Seconds())
			if time.Since(began) > time.Minute {
				t.Error("that is more than a minute")
			}
		}
	}

	if err := nodes[0].Pause(); err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	for name, check := range checks {
		running.Go(func() { t.Run(name, check) })
	}
	running.Wait()
	if err := nodes[0].Kill(); err != nil {
		t.Fatal(err)
	}
}

// A node that has lost its cluster sends heartbeats, but no confirmations. Here a proxy holds the
// messages back instead.
func TestAPublisherLeavesANodeThatConfirmsNothing(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{Ensure: true})
	s.source(t)
	node := proxy.StartTCP(t, proxy.TCP{Servers: s.config.Connection.Hosts})
	s.config.Connection.Hosts = []string{node.Address()}
	s.config.Connection.Heartbeat = time.Minute // the server must not miss them first
	p := s.publisher(t)

	node.Arm(proxy.Fault{Do: proxy.Delay, Delay: time.Hour})
	if err := p.Publish(t.Context(), messages(s.topic, 1, 1)); err == nil {
		t.Fatal("a message that was held back counts as confirmed")
	}
	if err := p.Publish(t.Context(), messages(s.topic, 1, 1)); err != nil {
		t.Errorf("the second call has failed too: %v", err)
	}
}
