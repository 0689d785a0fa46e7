package servers

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/test/harness/await"
)

// redisSlots is the number of hash slots in a Redis Cluster.
const redisSlots = 16384

// RedisMasterName is the name under which the sentinels know the master.
const RedisMasterName = "main"

// StartRedisCluster starts a Redis Cluster of three masters for this test only. replicas[i]
// has copied masters[i], and takes over a few seconds after that was killed.
func StartRedisCluster(t testing.TB) (masters, replicas []*Server) {
	t.Helper()
	const n = 3
	var nodes []*Server
	for range 2 * n {
		// A node also listens on its port plus 10000. If that is taken, Start tries another.
		nodes = append(nodes, StartRedis(t, replicatedRedis(map[string]string{
			"cluster-enabled":      "yes",
			"cluster-node-timeout": "3000",
			// A replica takes over however old its data is.
			"cluster-replica-validity-factor": "0",
		})))
	}
	masters, replicas = nodes[:n], nodes[n:]
	for i, node := range nodes {
		askRedis(t, node, "CLUSTER", "SET-CONFIG-EPOCH", i+1)
	}
	for i, master := range masters {
		add := []any{"CLUSTER", "ADDSLOTS"}
		for slot := i * redisSlots / n; slot < (i+1)*redisSlots/n; slot++ {
			add = append(add, slot)
		}
		askRedis(t, master, add...)
	}
	for _, node := range nodes[1:] {
		askRedis(t, nodes[0], "CLUSTER", "MEET", "127.0.0.1", node.redisPort())
	}
	for i, replica := range replicas {
		id := askRedis(t, masters[i], "CLUSTER", "MYID")
		untilRedis(t, replica, id, 1, "CLUSTER", "NODES")
		askRedis(t, replica, "CLUSTER", "REPLICATE", id)
	}
	for _, node := range nodes {
		untilRedis(t, node, "slave", n, "CLUSTER", "NODES")
		untilRedis(t, node, "cluster_state:ok", 1, "CLUSTER", "INFO")
	}
	for _, replica := range replicas {
		untilRedis(t, replica, "master_link_status:up", 1, "INFO", "replication")
	}
	return masters, replicas
}

// replicatedRedis returns the options of a server that copies to its replicas without delay.
func replicatedRedis(settings map[string]string) Options {
	o := Options{Settings: map[string]string{"repl-diskless-sync-delay": "0"}}
	maps.Copy(o.Settings, settings)
	return o
}

// StartRedisSentinels starts a master, its replica and three sentinels for this test only.
// The replica takes over a few seconds after the master was killed.
func StartRedisSentinels(t testing.TB) (master, replica *Server, sentinels []*Server) {
	t.Helper()
	const n = 3
	master = StartRedis(t, replicatedRedis(nil))
	replica = StartRedis(t, replicatedRedis(map[string]string{"replicaof": "127.0.0.1 " + master.redisPort()}))
	untilRedis(t, replica, "master_link_status:up", 1, "INFO", "replication")
	for range n {
		s := startPlannedFor(t, KindRedis, func(ctx context.Context, f *folder, dir string) (plan, error) {
			p, err := KindRedis.spec().plan(ctx, f, dir, Options{Settings: map[string]string{"appendonly": "no"}})
			p.args = append(p.args, "--sentinel")
			return p, err
		})
		askRedis(t, s, "SENTINEL", "MONITOR", RedisMasterName, "127.0.0.1", master.redisPort(), n/2+1)
		askRedis(t, s, "SENTINEL", "SET", RedisMasterName, "down-after-milliseconds", 3000, "failover-timeout", 6000)
		sentinels = append(sentinels, s)
	}
	for _, s := range sentinels {
		untilRedis(t, s, fmt.Sprintf("slaves=1,sentinels=%d", n), 1, "INFO", "sentinel")
	}
	return master, replica, sentinels
}

func (s *Server) redisPort() string { return s.URL()[strings.LastIndex(s.URL(), ":")+1:] }

// askRedis sends a command whose answer is a text.
func askRedis(t testing.TB, s *Server, args ...any) string {
	t.Helper()
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + s.redisPort()})
	defer func() { _ = client.Close() }()
	answer, err := client.Do(t.Context(), args...).Text()
	if err != nil {
		t.Fatalf("%v %v on %s: %v", args[0], args[1], s.URL(), err)
	}
	return answer
}

// untilRedis waits until the answer to a command contains a text n times or more.
func untilRedis(t testing.TB, s *Server, text string, n int, args ...any) {
	t.Helper()
	await.Success(t, func() error {
		if answer := askRedis(t, s, args...); strings.Count(answer, text) < n {
			return fmt.Errorf("%s answers %v with %q, want %d times %q", s.URL(), args, answer, n, text)
		}
		return nil
	})
}
