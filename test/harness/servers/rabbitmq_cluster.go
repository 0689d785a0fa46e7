package servers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// StartRabbitMQCluster starts a cluster of three nodes for this test only. They are named
// by RabbitMQNode. Each can be stopped or killed, and joins the others again when it is
// restarted.
func StartRabbitMQCluster(t testing.TB, o Options) []*Server {
	t.Helper()
	server, err := locate(KindRabbitMQ, o.Version, rabbitMQIn)
	need(t, err)
	// The nodes find each other through one port mapper, which must outlive each of them.
	free, err := FreePort()
	need(t, err)
	port, epmd := strconv.Itoa(free), filepath.Join(server.erlang, "epmd")
	startPlannedFor(t, KindRabbitMQ, func(_ context.Context, _ *folder, dir string) (plan, error) {
		return plan{
			program: epmd, args: []string{"-address", "127.0.0.1", "-port", port},
			stop: []stopStep{{syscall.SIGTERM, 5 * time.Second}}, parentDeath: killSignal,
			ready: func(context.Context) error {
				return finish(account{}.command(dir, epmd, "-port", port, "-names"), 5*time.Second)
			},
		}, nil
	})

	password, cookie := secret(), secret()
	settings := map[string]string{"cluster_formation.peer_discovery_backend": "classic_config"}
	maps.Copy(settings, o.Settings)
	var nodes []*Server
	for i := range 3 {
		settings[fmt.Sprint("cluster_formation.classic_config.nodes.", i+1)] = RabbitMQNode(i)
		s := startPlannedFor(t, KindRabbitMQ, func(_ context.Context, _ *folder, dir string) (plan, error) {
			if err := errors.Join(
				os.WriteFile(filepath.Join(dir, "password"), []byte(password), 0o600),
				os.WriteFile(filepath.Join(dir, ".erlang.cookie"), []byte(cookie), 0o400),
			); err != nil {
				return plan{}, err
			}
			p, err := rabbitMQPlan(dir, server, settings)
			if err != nil {
				return plan{}, err
			}
			p.args[1], p.removed = `exec "$0"`, nil
			p.env = append(p.env, "RABBITMQ_NODENAME="+RabbitMQNode(i), "ERL_EPMD_PORT="+port)
			return p, nil
		})
		killWith(t, s)
		nodes = append(nodes, s)
	}
	return nodes
}

// RabbitMQNode returns the name of a node of StartRabbitMQCluster, from 0.
func RabbitMQNode(i int) string { return fmt.Sprintf("yekbar%d@localhost", i+1) }
