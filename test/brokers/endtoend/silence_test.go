package endtoend

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const (
	// backAtWork is how soon work must go on once there is a working path.
	backAtWork = time.Minute
	// firstNotice is how soon a source or a publisher must report a silent broker.
	firstNotice = 40 * time.Second
	// quietReceive is after how long without an error a worker takes an outage to be over.
	quietReceive = 15 * time.Second
)

// A route is a subscription with default settings, which reaches its broker through proxies.
type route struct {
	*subscription
	hosts []*proxy.Proxy
}

// TestABrokerGoesSilent takes the connections of each adapter away without closing them.
func TestABrokerGoesSilent(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	brokers := []struct {
		name         string
		server       func(testing.TB) string
		open         func(ctx context.Context, server, name string) (*subscription, error)
		severalHosts bool
	}{
		{"nats", servers.NATS, openNATS, true},
		{"kafka", servers.Kafka, openKafkaBehindProxy("classic"), false},
		{"kafka share", servers.Kafka, openKafkaBehindProxy("share"), false},
		{"rabbit", servers.RabbitMQ, openRabbit("quorum"), true},
		{"rabbit in order", servers.RabbitMQ, openRabbit("quorum&single_active=true"), true},
		{"redis", servers.Redis, openRedis, false},
		{"mqtt", servers.Mosquitto, openMQTT(prefetch), true},
		{"sqs", servers.ElasticMQ, openSQS(""), false},
	}
	checks := []struct {
		name  string
		hosts int
		run   func(route, *testing.T)
	}{
		{"forgotten connections", 1, route.replacesConnections},
		{"outage", 1, route.reportsOutage},
		{"outage of three hosts", 3, route.reportsOutage},
		{"last host", 3, route.findsLastHost},
		{"full buffer", 1, route.leavesFullBuffer},
		{"close", 1, route.closesInTime},
	}

	// The checks mostly wait, so all run at once, regardless of -parallel.
	var running sync.WaitGroup
	defer running.Wait()
	for _, b := range brokers {
		for _, c := range checks {
			if c.hosts > 1 && !b.severalHosts {
				continue
			}
			running.Go(func() {
				t.Run(b.name+"/"+c.name, func(t *testing.T) {
					hosts, server := behindProxies(t, b.server(t), c.hosts)
					s, err := b.open(t.Context(), server, servers.UniqueName("silence"))
					succeed(t, err)
					r := route{s, hosts}
					defer r.close()

					r.passes(t, "first")
					c.run(r, t)
				})
			})
		}
	}
}

// behindProxies returns n proxies for a server, and a URL that names them all.
func behindProxies(t *testing.T, server string, n int) (proxies []*proxy.Proxy, rawURL string) {
	t.Helper()
	host := must.Get(url.Parse(server)).Host
	var addresses []string
	for range n {
		p := proxy.StartTCP(t, proxy.TCP{Servers: []string{host}})
		proxies = append(proxies, p)
		addresses = append(addresses, p.Address())
	}
	return proxies, strings.Replace(server, host, strings.Join(addresses, ","), 1)
}

// openKafkaBehindProxy needs a dialer, because a broker tells its clients its own address.
func openKafkaBehindProxy(protocol string) func(ctx context.Context, server, name string) (*subscription, error) {
	return func(ctx context.Context, server, name string) (*subscription, error) {
		host := strings.TrimPrefix(server, "kafka://")
		dialer := kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, host)
		})
		s, sourceErr := kafkabroker.OpenSourceWith(ctx, server+"/"+name+"/"+name+"?ensure=true&partitions=1&replication=1&protocol="+protocol, dialer)
		p, publisherErr := kafkabroker.NewPublisher(ctx, kafkabroker.PublisherConfig{Brokers: []string{host}, Options: []kgo.Opt{dialer}})
		return opened(ctx, name, s, sourceErr, p, publisherErr)
	}
}

// replacesConnections is a NAT that forgets all connections, also the idle ones of a pool.
func (r route) replacesConnections(t *testing.T) {
	var filling sync.WaitGroup
	for i := range 40 {
		filling.Go(func() { _ = r.publisher.Publish(t.Context(), r.messages(fmt.Sprint("filler ", i), 1, 0)) })
	}
	filling.Wait()

	r.hosts[0].Silence()
	r.hosts[0].Speak()
	r.passes(t, "last")
}

// reportsOutage wants an outage from an idle source for as long as the silence lasts.
func (r route) reportsOutage(t *testing.T) {
	_ = r.receive(t.Context(), 2*time.Second, "") // leaves it idle
	for _, p := range r.hosts {
		p.Silence()
	}

	var publishing sync.WaitGroup
	publishing.Go(func() { r.publishFails(t, r.messages("unheard", 100, 0)) })
	began := time.Now()
	for _, limit := range []time.Duration{firstNotice, quietReceive, quietReceive, quietReceive} {
		if err := r.receive(t.Context(), limit, ""); !errors.Is(err, broker.ErrOutage) {
			t.Errorf("Receive returned %v, want an outage within %v", err, limit)
		}
		t.Logf("Receive returned after %.0f s", time.Since(began).Seconds())
	}
	publishing.Wait()

	r.hosts[0].Speak()
	r.passes(t, "last")
}

func (r route) findsLastHost(t *testing.T) {
	for _, p := range r.hosts {
		p.Silence()
	}
	r.hosts[len(r.hosts)-1].Speak()
	r.passes(t, "last")
}

func (r route) leavesFullBuffer(t *testing.T) {
	// The server's kernel may have so many bytes that a slow reader is still taking.
	unseen := adapter.TransferTime(256 << 10)

	_, flood := r.stall()
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), firstNotice+unseen)
	defer cancel()
	err := r.publisher.Publish(ctx, flood) // a client library may send them again by itself
	if ctx.Err() != nil {
		t.Errorf("Publish returned only after %v: %.200v", time.Since(began), err)
	}
	r.passes(t, "last")
}

// closesInTime closes while the source holds a delivery, and the publisher's buffer is full.
func (r route) closesInTime(t *testing.T) {
	succeed(t, r.publisher.Publish(t.Context(), r.messages("held", 1, 0)))
	held, err := r.source.Receive(t.Context(), 1)
	succeed(t, err)

	var calls sync.WaitGroup
	stalled, flood := r.stall()
	calls.Go(func() { _ = r.publisher.Publish(t.Context(), flood) })
	succeed(t, stalled.Wait(t.Context()))
	r.hosts[0].Silence()
	calls.Go(func() { _ = held[0].Ack(t.Context()) })
	t.Cleanup(calls.Wait)
	_ = r.receive(t.Context(), 100*time.Millisecond, "")

	began := time.Now()
	r.close()
	took := time.Since(began)
	t.Logf("closed after %.0f s", took.Seconds())
	if took > 8*time.Second { // the client libraries' own limits are 10 s or more
		t.Error("Close has not obeyed its context")
	}
}

// stall returns more messages than a socket's buffers hold. The proxy stops reading the
// connection on which they arrive.
func (r route) stall() (*proxy.Armed, []*yekbar.Message) {
	large := func(m proxy.Message) bool { return len(m.Raw) > 4000 }
	return r.hosts[0].Arm(proxy.Fault{On: large, Do: proxy.Delay, Delay: time.Hour}), r.messages("large", 60, 160<<10)
}

func (r route) publishFails(t *testing.T, ms []*yekbar.Message) {
	ctx, cancel := context.WithTimeout(t.Context(), firstNotice)
	defer cancel()
	began := time.Now()
	if err := r.publisher.Publish(ctx, ms); !errors.Is(err, broker.ErrOutage) || ctx.Err() != nil {
		t.Errorf("Publish returned %.200v, want an outage within %v", err, firstNotice)
	}
	t.Logf("Publish returned after %.0f s", time.Since(began).Seconds())
}

// passes publishes a message until it is confirmed, as a relay does, and receives it as a
// worker does.
func (s *subscription) passes(t *testing.T, name string) {
	t.Helper()
	const pause = 500 * time.Millisecond
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), backAtWork)
	defer cancel()

	ms := s.messages(name, 1, 0)
	var publishing sync.WaitGroup
	defer publishing.Wait()
	publishing.Go(func() {
		for s.publisher.Publish(ctx, ms) != nil && ctx.Err() == nil {
			wait.For(ctx, pause)
		}
	})

	for {
		err := s.receive(ctx, quietReceive, ms[0].ID)
		if err == nil {
			t.Logf("the %s message came after %.0f s", name, time.Since(began).Seconds())
			return
		}
		passing := errors.Is(err, broker.ErrOutage) || errors.Is(err, context.DeadlineExceeded)
		if !passing || !wait.For(ctx, pause) {
			t.Fatalf("the %s message has not come: %v", name, err)
		}
	}
}

// receive acknowledges messages until one has the ID, or Receive fails.
func (s *subscription) receive(ctx context.Context, limit time.Duration, id string) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		ds, err := s.source.Receive(ctx, prefetch)
		if err != nil {
			return err
		}

		var acks sync.WaitGroup
		for _, d := range ds {
			acks.Go(func() { _ = d.Ack(ctx) }) // after a failure it comes again
		}
		acks.Wait()
		if slices.ContainsFunc(ds, func(d broker.Delivery) bool { return must.Get(d.Message()).ID == id }) {
			return nil
		}
	}
}

func (s *subscription) messages(name string, n, size int) (ms []*yekbar.Message) {
	for i := range n {
		payload := make([]byte, size)
		_, _ = rand.Read(payload) // so that compression leaves it large
		ms = append(ms, &yekbar.Message{ID: fmt.Sprint(name, "-", i), Source: "test", Topic: s.topic, Payload: payload})
	}
	return ms
}

// close gives the source and the publisher a second. Both may fail if the broker is silent.
func (s *subscription) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var closing sync.WaitGroup
	closing.Go(func() { _ = s.source.Close(ctx) })
	closing.Go(func() { _ = s.publisher.Close(ctx) })
	closing.Wait()
}

// TestTheFirstHostIsSilentAtTheStart names a host that never answers before one that works.
func TestTheFirstHostIsSilentAtTheStart(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	urls := map[string]func(testing.TB) string{"nats": servers.NATS, "kafka": servers.Kafka, "rabbit-quorum": servers.RabbitMQ, "mqtt": servers.Mosquitto}
	for _, b := range targets() {
		if urls[b.name] == nil {
			continue
		}
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			hosts, server := behindProxies(t, urls[b.name](t), 3)
			hosts[0].Silence()

			began := time.Now()
			s, err := b.open(t.Context(), server, servers.UniqueName("silence"))
			succeed(t, err)
			defer s.close()
			t.Logf("opened after %.0f s", time.Since(began).Seconds())
			s.passes(t, "first")
		})
	}
}
