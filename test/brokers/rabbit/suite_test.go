// Package rabbit_test tests rabbitbroker with real servers.
package rabbit_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A subscription is a queue on a server.
type subscription struct {
	url    string
	config rabbitbroker.SourceConfig
	topic  string
}

func connection(t testing.TB, server string) rabbitbroker.ConnectionConfig {
	t.Helper()
	u, err := url.Parse(server)
	if err != nil {
		t.Fatal("the server's URL can't be parsed")
	}
	password, _ := u.User.Password()
	return rabbitbroker.ConnectionConfig{Hosts: []string{u.Host}, Credentials: rabbitbroker.Login(u.User.Username(), password)}
}

// subscribe creates a queue with the settings of c.
func subscribe(t testing.TB, server string, c rabbitbroker.SourceConfig) *subscription {
	t.Helper()
	s := named(t, server, c)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := rabbitbroker.EnsureQueue(ctx, s.config); err != nil {
		t.Fatal(err)
	}
	return s
}

// existing creates a queue without the adapter. c is for its sources.
func existing(t testing.TB, server string, args amqp.Table, c rabbitbroker.SourceConfig) *subscription {
	t.Helper()
	s := named(t, server, c)
	s.onServer(t, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(s.topic, true, false, false, false, args)
		return err
	})
	return s
}

// named returns a queue that is not created yet, and deletes it after the test. Its name
// begins with c.Queue.
func named(t testing.TB, server string, c rabbitbroker.SourceConfig) *subscription {
	t.Helper()
	c.Connection, c.Queue = connection(t, server), servers.UniqueName(cmp.Or(c.Queue, "orders"))
	s := &subscription{url: server, config: c, topic: c.Queue}
	t.Cleanup(func() { s.onServer(t, s.delete) })
	return s
}

func (s *subscription) delete(ch *amqp.Channel) error {
	_, err := ch.QueueDelete(s.topic, false, false, false)
	return err
}

// through returns the subscription for sources that connect through a new proxy.
func (s *subscription) through(t testing.TB) (*subscription, *proxy.Proxy) {
	t.Helper()
	p, viaProxy := proxy.Start(t, s.url), *s
	viaProxy.config.Connection.Hosts = connection(t, p.URL()).Hosts
	return &viaProxy, p
}

// atLeast reports whether the server is not older than a version.
func atLeast(t testing.TB, server string, major, minor int) bool {
	t.Helper()
	conn, err := amqp.Dial(server)
	if err != nil {
		t.Fatal(err)
	}
	version := make([]int, 2)
	_, err = fmt.Sscanf(fmt.Sprint(conn.Properties["version"]), "%d.%d", &version[0], &version[1])
	if err := errors.Join(err, conn.Close()); err != nil {
		t.Fatal(err)
	}
	return slices.Compare(version, []int{major, minor}) >= 0
}

// ctl runs rabbitmqctl.
func ctl(t testing.TB, server *servers.Server, args ...string) string {
	t.Helper()
	out, err := server.RabbitMQCtl(t.Context(), args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// onServer uses a channel without the adapter.
func (s *subscription) onServer(t testing.TB, use func(ch *amqp.Channel) error) {
	t.Helper()
	if err := onChannel(s.url, use); err != nil {
		t.Error(err)
	}
}

func onChannel(url string, use func(ch *amqp.Channel) error) error {
	conn, err := amqp.Dial(url)
	if err != nil {
		return err
	}
	ch, err := conn.Channel()
	if err == nil {
		err = use(ch)
	}
	return errors.Join(err, conn.Close())
}

func (s *subscription) source(t testing.TB) *rabbitbroker.Source {
	t.Helper()
	source, err := rabbitbroker.NewSource(t.Context(), s.config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeInTime(t, source) })
	return source
}

func (s *subscription) publisher(t testing.TB) *rabbitbroker.Publisher {
	t.Helper()
	p, err := rabbitbroker.NewPublisher(t.Context(), rabbitbroker.PublisherConfig{Connection: s.config.Connection})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeInTime(t, p) })
	return p
}

func closeInTime(t testing.TB, c interface{ Close(context.Context) error }) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := c.Close(ctx); err != nil {
		t.Errorf("Close: %v", err)
	}
}

// messages returns messages with the IDs m-from to m-to.
func messages(topic string, from, to int) []*yekbar.Message {
	var ms []*yekbar.Message
	for i := from; i <= to; i++ {
		ms = append(ms, &yekbar.Message{ID: fmt.Sprintf("m-%d", i), Topic: topic, Payload: []byte("x")})
	}
	return ms
}

func (s *subscription) publish(t testing.TB, from, to int) {
	t.Helper()
	if err := s.publisher(t).Publish(t.Context(), messages(s.topic, from, to)); err != nil {
		t.Fatal(err)
	}
}

func (s *subscription) fixture() *brokertest.Fixture {
	return &brokertest.Fixture{
		Source: func(ctx context.Context) (broker.Source, error) {
			return rabbitbroker.NewSource(ctx, s.config)
		},
		Publisher: func(ctx context.Context) (broker.Publisher, error) {
			return rabbitbroker.NewPublisher(ctx, rabbitbroker.PublisherConfig{Connection: s.config.Connection, MaxMessageSize: 1 << 20})
		},
		Topic:      s.topic,
		Unroutable: servers.UniqueName("nowhere"),
		PublishUndecodable: func(ctx context.Context) ([]byte, error) {
			bad := []byte(`{"specversion":"1.0","id":`)
			return bad, onChannel(s.url, func(ch *amqp.Channel) error {
				return ch.PublishWithContext(ctx, "", s.topic, true, false, amqp.Publishing{ContentType: "application/cloudevents+json", Body: bad})
			})
		},
		HeaderValues: [][]byte{{0xff, 0, 1}, []byte("é"), []byte("a  b: c%41\r\n "), {}},
	}
}

// recreate deletes the queue and creates it again. RabbitMQ 3.10 may not tell the
// consumers of a deleted quorum queue. It then delivers to channels that drop the
// messages.
func (s *subscription) recreate(ctx context.Context) error {
	return errors.Join(onChannel(s.url, s.delete), rabbitbroker.EnsureQueue(ctx, s.config))
}

var queueTypes = []rabbitbroker.QueueType{rabbitbroker.Quorum, rabbitbroker.Classic}

func TestSuite(t *testing.T) {
	server := servers.RabbitMQ(t)
	for _, queueType := range queueTypes {
		for name, single := range map[string]bool{string(queueType): false, string(queueType) + " with a single active consumer": true} {
			t.Run(name, func(t *testing.T) {
				if queueType != rabbitbroker.Quorum || single {
					servers.Long(t)
				}
				brokertest.Run(t, func(t *testing.T) *brokertest.Fixture {
					// The suite can't wait for half an hour. TestAckTimeout runs it
					// with a shorter timeout.
					s := subscribe(t, server, rabbitbroker.SourceConfig{Type: queueType, SingleActive: single, AckTimeout: rabbitbroker.NoLimit})
					f := s.fixture()
					if queueType == rabbitbroker.Classic {
						f.Recreate = s.recreate
					}
					return f
				})
			})
		}
	}
}
