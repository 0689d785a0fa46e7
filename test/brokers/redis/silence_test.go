package redis_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// manualsFailoverClient and manualsClusterClient have the settings of docs/brokers/redis.md.
func manualsFailoverClient(sentinels []string, dialer *vanishingDialer) redis.UniversalClient {
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:      "main",
		SentinelAddrs:   sentinels,
		Dialer:          dialer.DialContext,
		DialTimeout:     10 * time.Second,
		DialerRetries:   1,
		MaxRetries:      -1,
		ConnMaxIdleTime: 15 * time.Second,
	})
	return client
}

func manualsClusterClient(nodes []string) *redis.ClusterClient {
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs:           nodes,
		DialerRetries:   1,
		ConnMaxIdleTime: 15 * time.Second,
	})
	return client
}

// A vanishingDialer lets the dials of some addresses time out. The kernel would still accept
// connections for a server that is paused.
type vanishingDialer struct {
	timeout time.Duration
	gone    atomic.Pointer[[]string]
}

func (d *vanishingDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	if gone := d.gone.Load(); gone != nil && slices.Contains(*gone, address) {
		<-ctx.Done()
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

func (d *vanishingDialer) vanish(t *testing.T, gone ...*servers.Server) {
	t.Helper()
	d.gone.Store(new(addresses(gone)))
	for _, s := range gone {
		if err := s.Pause(); err != nil {
			t.Fatal(err)
		}
	}
}

// goesOnAfter wants messages to be published and applied within a minute after a fault.
func (d *deployment) goesOnAfter(t *testing.T, fault func()) {
	t.Helper()
	e := newEffects()
	d.startWorkers(t, e)
	p := d.own().publisher(t)
	before, after := d.messages("before", 100), d.messages("after", 100)
	publishOverOutages(t, p, before)
	d.expectOnce(t, e, before)
	d.waitForReplica(t)

	fault()
	began := time.Now()
	publishOverOutages(t, p, after)
	promoted := &deployment{subscription: &subscription{connect(t, d.replica.URL()), d.config}}
	promoted.expectOnce(t, e, slices.Concat(before, after))
	t.Logf("work went on after %.0f s", time.Since(began).Seconds())
	if time.Since(began) > time.Minute {
		t.Error("that is more than a minute")
	}

	// The test's own client deletes the stream at the end, so it must find the new master too.
	d.killMaster(t)
}

func TestAMasterOfAClusterVanishes(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for name, newClient := range map[string]func([]string) *redis.ClusterClient{
		"the manual's client": manualsClusterClient,
		"the default client": func(nodes []string) *redis.ClusterClient {
			return redis.NewClusterClient(&redis.ClusterOptions{Addrs: nodes})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := startCluster(t)
			dialer := &vanishingDialer{timeout: 5 * time.Second}
			d.newClient = func() redis.UniversalClient {
				client := newClient(addresses(append(d.others, d.master)))
				client.Options().Dialer = dialer.DialContext
				t.Cleanup(func() { _ = client.Close() })
				return client
			}
			d.goesOnAfter(t, func() { dialer.vanish(t, d.master) })
		})
	}
}

// A sentinel often runs on the master's host. Here it is the one that the clients ask.
func TestAMasterVanishesWithItsSentinel(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	master, replica, sentinels := servers.StartRedisSentinels(t)
	dialer := &vanishingDialer{timeout: 3 * time.Second}
	newClient := func() redis.UniversalClient {
		client := manualsFailoverClient(addresses(sentinels[:1]), dialer) // it learns of the others
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	d := &deployment{subscription: newSubscriptionWith(t, newClient(), lease), master: master, replica: replica, newClient: newClient}
	d.goesOnAfter(t, func() { dialer.vanish(t, master, sentinels[0]) })
}

// A worker takes 15 s without an error for the end of an outage. A default client dials for longer.
func TestAVanishedServerStaysAnOutage(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{})
	dialer := &vanishingDialer{timeout: 5 * time.Second}
	client := redis.NewClient(&redis.Options{Addr: strings.TrimPrefix(server.URL(), "redis://"), Dialer: dialer.DialContext})
	t.Cleanup(func() { _ = client.Close() })
	source := newSubscriptionWith(t, client, lease).source(t)

	dialer.vanish(t, server)
	for range 3 {
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		_, err := source.Receive(ctx, 1)
		cancel()
		if !errors.Is(err, broker.ErrOutage) {
			t.Errorf("Receive returned %v, want an outage", err)
		}
	}

	dialer.gone.Store(nil)
	if err := server.Resume(); err != nil {
		t.Fatal(err)
	}
}
