package nats

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// clusterTimeout limits each wait. An election takes up to ten seconds.
const clusterTimeout = time.Minute

// eventually waits until ok returns no error.
func eventually(t testing.TB, what string, ok func() error) {
	t.Helper()
	if err := await.Poll(context.Background(), clusterTimeout, func(context.Context) error { return ok() }); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// A cluster has three servers.
type cluster struct {
	url    string
	byName map[string]*servers.Server
}

// startCluster returns when the cluster can store streams with three replicas.
func startCluster(t testing.TB) *cluster {
	t.Helper()
	return startClusterOf(t, servers.Newest)
}

// startClusterOf is startCluster with a release of the server, such as "2.14.10".
func startClusterOf(t testing.TB, release string) *cluster {
	t.Helper()
	c := &cluster{byName: map[string]*servers.Server{}}
	var hosts []string
	for i, s := range servers.StartNATSClusterWith(t, 3, servers.Options{Version: release}) {
		c.byName[fmt.Sprintf("yekbar%d", i+1)] = s
		hosts = append(hosts, strings.TrimPrefix(s.URL(), "nats://"))
	}
	c.url = "nats://" + strings.Join(hosts, ",")

	js := connectNATS(t, c.url)
	eventually(t, "a stream of three replicas", func() error {
		return natsbroker.EnsureStream(t.Context(), js, jetstream.StreamConfig{Name: "first", Replicas: 3})
	})
	return c
}

func (c *cluster) subscribe(t testing.TB, config natsbroker.SourceConfig) *subscription {
	t.Helper()
	return subscribe(t, c.url, jetstream.StreamConfig{Replicas: 3}, config)
}

// leader waits until the subscription's consumer has a leader, and returns its name.
func (s *subscription) leader(t testing.TB) (name string) {
	t.Helper()
	eventually(t, "a leader of the consumer", func() error {
		c, err := s.js.Consumer(t.Context(), s.config.Stream, s.config.Durable)
		if err != nil {
			return err
		}
		name = c.CachedInfo().Cluster.Leader
		if name == "" {
			return errors.New("there is none")
		}
		return nil
	})
	return name
}

// changeLeader has the consumer's leader step down, and waits for another.
func (s *subscription) changeLeader(t testing.TB) {
	t.Helper()
	before := s.leader(t)
	must.Get(s.js.Conn().Request("$JS.API.CONSUMER.LEADER.STEPDOWN."+s.config.Stream+"."+s.config.Durable, nil, clusterTimeout))
	await.True(t, clusterTimeout, "another leader", func() bool { return s.leader(t) != before })
}
