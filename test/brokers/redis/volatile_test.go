package redis_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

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
