package redis_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// This file has servers as teams have them: hosted, full, or restored from a dump.

func openSource(t *testing.T, url string) *redisbroker.Source {
	t.Helper()
	source, err := redisbroker.OpenSource(t.Context(), url)
	must.Succeed(t, err)
	t.Cleanup(func() { brokersuite.CloseSource(t, source) })
	return source
}

// publishByURL publishes one order with a publisher of its own.
func publishByURL(t *testing.T, url, stream string) error {
	t.Helper()
	p, err := redisbroker.OpenPublisher(t.Context(), url)
	must.Succeed(t, err)
	order := &yekbar.Message{ID: servers.UniqueName("order"), Topic: stream}
	return errors.Join(p.Publish(t.Context(), []*yekbar.Message{order}), p.Close(t.Context()))
}

func startWorker(t *testing.T, source broker.Source) *brokersuite.RunningWorker {
	t.Helper()
	return brokersuite.StartWorker(t, source, memtest.New(), yekbar.Config{Retention: yekbar.KeepForever}, nil)
}

func TestAServerWithoutCommandsForOperators(t *testing.T) {
	t.Parallel()
	settings := map[string]string{}
	for _, command := range []string{"CLIENT", "CONFIG", "INFO", "TIME", "HELLO", "SCRIPT", "COMMAND", "PTTL", "SELECT"} {
		settings["rename-command "+command] = `""`
	}
	server := servers.StartRedis(t, servers.Options{Settings: settings}).URL()

	source := openSource(t, server+"/orders/inventory?ensure=true")
	if risks, err := source.Risks(t.Context()); len(risks) > 0 || !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("Risks returned %v, %v; want a skipped check", risks, err)
	}

	w := startWorker(t, source)
	must.Succeed(t, publishByURL(t, server, "orders"))
	w.Await(t, "the order is acknowledged", func() bool { return w.Stats().Acked == 1 })

	if err := publishByURL(t, server+"?db=2", "orders"); !errors.Is(err, broker.ErrOutage) {
		t.Errorf("without SELECT, Publish returned %v; want that the message waits", err)
	}
}

func TestAFullServer(t *testing.T) {
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{}).URL()
	s := newSubscription(t, server, lease)
	s.publish(t, 6)
	s.readAsKilled(t, 3)
	do(t, s.client, "CONFIG", "SET", "maxmemory", "1")

	if err := publishByURL(t, server, s.config.Stream); !errors.Is(err, broker.ErrOutage) {
		t.Errorf("Publish returned %v; want that the message waits", err)
	}
	if _, err := redisbroker.OpenSource(t.Context(), server+"/other/inventory?ensure=true"); !errors.Is(err, broker.ErrOutage) {
		t.Errorf("a source without its group returned %v; want that it waits", err)
	}

	source := openSource(t, fmt.Sprintf("%s/%s/inventory?ensure=true&lease=%v", server, s.config.Stream, lease))
	w := startWorker(t, source)
	w.Await(t, "all orders are applied", func() bool { return w.Stats().Applied == 6 && s.pendingEntries(t) == 0 })
}

func TestAUserWhoMayNotCreateGroups(t *testing.T) {
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{}).URL()
	s := newSubscription(t, server, servers.LongLease)
	user, right := s.asUser(t, server, "-xgroup")
	right.Take()
	must.Succeed(t, redisbroker.EnsureGroup(t.Context(), user.client, s.config))
}

func TestAPasswordAsRedisCLIReadsIt(t *testing.T) {
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{}).URL()
	publishAs := func(login string) error {
		return publishByURL(t, strings.Replace(server, "//", "//"+login, 1)+"?create_streams=true", "orders")
	}

	// A server without a password has always accepted a user alone.
	must.Succeed(t, publishAs("shop@"))

	do(t, connect(t, server), "CONFIG", "SET", "requirepass", "sesame")
	for _, login := range []string{"sesame@", ":sesame@", "default:sesame@"} {
		must.Succeed(t, publishAs(login))
	}
}

// The relay deletes a message from the outbox if Publish returns nil.
func TestARefusedLoginConfirmsNoMessage(t *testing.T) {
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{}).URL()
	admin := connect(t, server)
	do(t, admin, "ACL", "SETUSER", "shop", "on", ">old", "allkeys", "+@all")
	p, err := redisbroker.OpenPublisher(t.Context(), strings.Replace(server, "//", "//shop:old@", 1)+"?create_streams=true")
	must.Succeed(t, err)
	defer func() { must.Succeed(t, p.Close(t.Context())) }()

	do(t, admin, "ACL", "SETUSER", "shop", "resetpass", ">new")
	do(t, admin, "CLIENT", "KILL", "USER", "shop")
	for range 3 { // the first try may find the closed connection
		if err := p.Publish(t.Context(), []*yekbar.Message{{ID: "order-1", Topic: "orders"}}); !errors.Is(err, broker.ErrOutage) {
			t.Fatalf("Publish returned %v, and the stream has %d entries", err, admin.XLen(t.Context(), "orders").Val())
		}
	}
}

func TestAStreamIsRestoredFromADump(t *testing.T) {
	t.Parallel()
	s, lab := afterTenEntries(t, servers.Redis(t))
	s.add(t, 11, 15)
	dump := must.Get(s.client.Dump(t.Context(), s.config.Stream).Result())
	s.add(t, 16, 20)
	lab.Handle(10)

	// The dump has five entries that were handled since, and lacks five others.
	do(t, s.client, "RESTORE", s.config.Stream, 0, dump, "REPLACE")
	s.add(t, 21, 23)
	lab.Handle(8)
	lab.Want()
}
