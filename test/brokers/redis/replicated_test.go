package redis_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A deployment is a subscription on servers that replace a master that was killed.
type deployment struct {
	*subscription
	master, replica *servers.Server   // of the stream
	others          []*servers.Server // masters that don't have the stream
	newClient       func() redis.UniversalClient
}

func addresses(all []*servers.Server) (hosts []string) {
	for _, s := range all {
		hosts = append(hosts, strings.TrimPrefix(s.URL(), "redis://"))
	}
	return hosts
}

func startCluster(t *testing.T) *deployment {
	t.Helper()
	masters, replicas := servers.StartRedisCluster(t)
	newClient := func() *redis.ClusterClient {
		// By default the client looks for new masters once a minute. The adapter must not wait
		// for that.
		client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addresses(masters), ClusterStateReloadInterval: time.Hour})
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	client := newClient()
	d := &deployment{subscription: newSubscriptionWith(t, client, lease), newClient: func() redis.UniversalClient { return newClient() }}
	node, err := client.MasterForKey(t.Context(), d.config.Stream)
	if err != nil {
		t.Fatal(err)
	}
	i := slices.Index(addresses(masters), node.Options().Addr)
	d.master, d.replica, d.others = masters[i], replicas[i], slices.Concat(masters[:i], masters[i+1:])
	return d
}

func startSentinels(t *testing.T) *deployment {
	t.Helper()
	master, replica, sentinels := servers.StartRedisSentinels(t)
	newClient := func() redis.UniversalClient {
		client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: servers.RedisMasterName, SentinelAddrs: addresses(sentinels)})
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	return &deployment{subscription: newSubscriptionWith(t, newClient(), lease), master: master, replica: replica, newClient: newClient}
}

// onDeployments runs a test on a Redis Cluster, and on servers that Sentinel watches.
func onDeployments(t *testing.T, test func(*testing.T, *deployment)) {
	t.Helper()
	servers.Long(t)
	t.Parallel()
	for name, start := range map[string]func(*testing.T) *deployment{"Cluster": startCluster, "Sentinel": startSentinels} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, start(t))
		})
	}
}

// own returns the subscription with a client of its own, as another process has it.
func (d *deployment) own() *subscription { return &subscription{d.newClient(), d.config} }

// killMaster kills the stream's master, and waits until its replica has taken over.
func (d *deployment) killMaster(t *testing.T) {
	t.Helper()
	if err := d.master.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := d.replica.Resume(); err != nil {
		t.Fatal(err)
	}
	replica := connect(t, d.replica.URL())
	await.True(t, waitTimeout, "the new master", func() bool {
		if cluster, ok := d.client.(*redis.ClusterClient); ok {
			cluster.ReloadState(t.Context())
		}
		return strings.Contains(replica.Info(t.Context(), "replication").Val(), "role:master") &&
			d.client.Persist(t.Context(), d.config.Stream).Err() == nil
	})
}

// waitForReplica waits until the replica has all that the master has now.
func (d *deployment) waitForReplica(t *testing.T) {
	t.Helper()
	master := connect(t, d.master.URL()).Conn()
	defer func() { _ = master.Close() }()
	await.True(t, waitTimeout, "the replica", func() bool { // WAIT covers the writes up to this connection's last one
		return master.Publish(t.Context(), "yekbar", "").Err() == nil && master.Wait(t.Context(), 1, time.Second).Val() == 1
	})
}

// missing returns the messages that the stream does not have.
func (d *deployment) missing(t *testing.T, ms []*yekbar.Message) []*yekbar.Message {
	t.Helper()
	entries, err := d.client.XRange(t.Context(), d.config.Stream, "-", "+").Result()
	if err != nil {
		t.Fatal(err)
	}
	has := map[any]bool{}
	for _, e := range entries {
		has[e.Values["ce-id"]] = true
	}
	return slices.DeleteFunc(slices.Clone(ms), func(m *yekbar.Message) bool { return has[m.ID] })
}

// messages returns n messages with the IDs PREFIX-0, PREFIX-1 and so on.
func (s *subscription) messages(prefix any, n int) []*yekbar.Message {
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprint(prefix, "-", i), Topic: s.config.Stream}
	}
	return ms
}

// effects counts for each message how often a handler has applied it.
type effects struct {
	countingHandler
	mu     sync.Mutex
	counts map[string]int
}

func newEffects() *effects {
	e := &effects{counts: map[string]int{}}
	e.store, e.delay = memtest.New(), 2*time.Millisecond
	e.effect = func(m *yekbar.Message) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.counts[m.ID]++
	}
	return e
}

// startWorkers starts two workers. They run until stop is called, or the test ends.
func (d *deployment) startWorkers(t *testing.T, e *effects) (stop func()) {
	t.Helper()
	_, first := e.worker(t, d.own().source(t), worker.Config{})
	_, second := e.worker(t, d.own().source(t), worker.Config{})
	stop = sync.OnceFunc(func() {
		if err := errors.Join(first(), second()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// expectOnce waits until the group has acknowledged the whole stream. Then exactly these
// messages must be applied, each once.
func (d *deployment) expectOnce(t *testing.T, e *effects, ms []*yekbar.Message) {
	t.Helper()
	await.True(t, waitTimeout, "all acknowledgements", func() bool {
		n, err := d.left(t.Context())
		return n == 0 && err == nil
	})
	want := map[string]int{}
	for _, m := range ms {
		want[m.ID] = 1
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if !maps.Equal(e.counts, want) {
		t.Fatalf("%d messages were applied %d times, want %d, each once", len(e.counts), e.applied.Load(), len(want))
	}
}

// TestRedisMasterKilledUnderLoad kills the stream's master while a publisher and two workers
// are busy. They must find the new master by themselves. Only messages that the old master
// has confirmed can be missing; when they are sent again, each message is applied once.
func TestRedisMasterKilledUnderLoad(t *testing.T) {
	onDeployments(t, func(t *testing.T, d *deployment) {
		d.waitForReplica(t)
		e := newEffects()
		d.startWorkers(t, e)
		p := d.own().publisher(t)
		const rounds, each, killAt = 200, 20, 100
		var all []*yekbar.Message
		killed, confirmedByOld := make(chan error, 1), 0
		for round := range rounds {
			if round == killAt {
				go func() { killed <- d.master.Kill() }()
			}
			ms := d.messages(round, each)
			publishOverOutages(t, p, ms)
			all = append(all, ms...)
			if round == killAt {
				if err := <-killed; err != nil {
					t.Fatal(err)
				}
				confirmedByOld = len(all)
			}
		}
		d.killMaster(t)
		if lost := d.missing(t, all[confirmedByOld:]); len(lost) > 0 {
			t.Errorf("%d messages are missing that the new master has confirmed", len(lost))
		}
		lost := d.missing(t, all)
		t.Logf("the replica lacked %d of %d confirmed messages", len(lost), confirmedByOld)
		if len(lost) > 0 {
			publishOverOutages(t, p, lost)
		}
		d.expectOnce(t, e, all)
	})
}

// TestRedisFailoverLosesWhatWasNotCopied cuts the replica off before the master is killed.
// Acknowledgements since then are lost, which only causes duplicates. Messages that were
// confirmed since then are lost too. If they are sent again, each is applied once.
func TestRedisFailoverLosesWhatWasNotCopied(t *testing.T) {
	onDeployments(t, func(t *testing.T, d *deployment) {
		p, master := d.own().publisher(t), connect(t, d.master.URL())
		copied, applied, lost := d.messages("copied", 20), d.messages("applied", 20), d.messages("lost", 20)
		publishOverOutages(t, p, copied)
		d.waitForReplica(t)
		if err := d.replica.Pause(); err != nil {
			t.Fatal(err)
		}
		do(t, master, "CLIENT", "KILL", "TYPE", "replica")

		publishOverOutages(t, p, applied)
		e := newEffects()
		stop := d.startWorkers(t, e)
		d.expectOnce(t, e, slices.Concat(copied, applied))
		stop()
		publishOverOutages(t, p, lost)
		d.killMaster(t)
		if got := d.missing(t, slices.Concat(copied, applied, lost)); !slices.Equal(got, slices.Concat(applied, lost)) {
			t.Errorf("the new master lacks %d messages, want the 40 that were not copied", len(got))
		}
		if n, err := d.left(t.Context()); n != len(copied) || err != nil {
			t.Errorf("%d entries are not acknowledged, %v; want the %d that were copied", n, err, len(copied))
		}
		d.startWorkers(t, e)
		d.expectOnce(t, e, slices.Concat(copied, applied))

		// The producer sends everything again, because it can't know what is lost.
		all := slices.Concat(copied, applied, lost)
		publishOverOutages(t, p, all)
		d.expectOnce(t, e, all)
	})
}

// TestRedisAsksTheServerOfTheStream changes settings of one server at a time. Only those of
// the stream's master are risks, and the smallest limit of all servers is the publisher's.
func TestRedisAsksTheServerOfTheStream(t *testing.T) {
	onDeployments(t, func(t *testing.T, d *deployment) {
		source := d.source(t)
		const calls = 30 // a client for clusters picks a server by chance
		for _, server := range append(d.others, d.replica, d.master) {
			client := connect(t, server.URL())
			do(t, client, "CONFIG", "SET", "appendonly", "no")
			for range calls {
				risks, err := source.Risks(t.Context())
				if found := len(risks) == 1 && strings.Contains(risks[0].Text, "appendonly no"); err != nil || found != (server == d.master) {
					t.Fatalf("with appendonly no on %s, and the stream on %s, Risks returned %v, %v", server.URL(), d.master.URL(), risks, err)
				}
			}
			do(t, client, "CONFIG", "SET", "appendonly", "yes")
			if server != d.master {
				do(t, client, "CONFIG", "SET", "proto-max-bulk-len", "2mb")
			}
		}
		for range calls {
			p, err := redisbroker.NewPublisher(t.Context(), d.client, redisbroker.PublisherConfig{})
			if err != nil {
				t.Fatal(err)
			}
			if p.MaxSize() != 1<<20 {
				t.Fatalf("MaxSize is %d, want the 1 MiB of the stream's server", p.MaxSize())
			}
		}
	})
}
