package outbox

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// poison is the payload on which a link hangs up.
const poison = "this-payload-ends-the-connection"

// A link is a proxy between a publisher and its server.
type link struct {
	bytesPerTenth int         // of a second, to the server; 0: no limit
	noServer      atomic.Bool // it accepts connections, and ends them at their first bytes
}

// start returns the address at which the link leads to a server.
func (l *link) start(t *testing.T, server string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	t.Cleanup(func() {
		stop()
		listener.Close()
		running.Wait()
	})

	running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", server)
			if err != nil {
				near.Close()
				continue
			}
			context.AfterFunc(ctx, func() { near.Close() })
			running.Go(func() { l.carry(far, near) })
			running.Go(func() {
				defer near.Close()
				_, _ = far.(*net.TCPConn).WriteTo(near)
			})
		}
	})
	return listener.Addr().String()
}

// carry passes on what the publisher sends.
func (l *link) carry(to, from net.Conn) {
	defer to.Close()
	defer from.Close()

	buffer := make([]byte, max(l.bytesPerTenth, 4096))
	for {
		n, err := from.Read(buffer)
		if err != nil || l.noServer.Load() || bytes.Contains(buffer[:n], []byte(poison)) {
			return
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
		if l.bytesPerTenth > 0 {
			<-time.After(time.Duration(n) * time.Second / time.Duration(10*l.bytesPerTenth))
		}
	}
}

// behind returns a publisher that reaches the site through a link.
func (s site) behind(t *testing.T, l *link) (_ broker.Publisher, topic string) {
	server := s.shared(t)
	if s.name == "SQL" {
		server = s.start(t).URL() // the queue's table is created in the server's own database
	}
	p := s.prepare(t, server)
	u, err := url.Parse(p.publisher)
	if err != nil {
		t.Fatal(err)
	}
	address := l.start(t, u.Host)
	p.publisher = strings.Replace(p.publisher, u.Host, address, 1)

	// Kafka's brokers tell their own addresses, which would lead around the link.
	if s.name == "Kafka" {
		dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return adapter.NewConn(conn), nil // as the adapter's own dialer does
		}
		s.publisher = func(ctx context.Context, _ string) (broker.Publisher, error) {
			config := kafkabroker.PublisherConfig{Brokers: []string{u.Host}, Timeout: 3 * time.Second}
			config.Options = []kgo.Opt{kgo.Dialer(dial), kgo.ProducerBatchCompression(kgo.NoCompression())}
			return kafkabroker.NewPublisher(ctx, config)
		}
	}
	return s.publisherTo(t, p), p.topic
}

// publisherBehind returns a function that publishes a payload through a link.
func (s site) publisherBehind(t *testing.T, l *link) func(payload string) error {
	publisher, topic := s.behind(t, l)
	return func(payload string) error {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		m := &yekbar.Message{ID: servers.UniqueName("m"), Source: "shop", Type: "order", Topic: topic, Payload: []byte(payload)}
		return publisher.Publish(ctx, []*yekbar.Message{m})
	}
}

func TestPublishersReportAHangUp(t *testing.T) {
	for _, s := range sites {
		t.Run(s.name, func(t *testing.T) {
			if s.name == "Kafka" || s.name == "SQS FIFO" {
				servers.Long(t) // their client libraries try again for some seconds
			}
			t.Parallel()
			l := new(link)
			publish := s.publisherBehind(t, l)
			if err := publish("fine"); err != nil {
				t.Fatal(err)
			}
			if err := publish(poison); !errors.Is(err, broker.ErrHungUp) {
				t.Errorf("the server has hung up on the message, and Publish returned %v", err)
			}

			// Only the first message can meet a connection on which the server has answered.
			l.noServer.Store(true)
			_ = publish("fine")
			if err := publish("fine"); !errors.Is(err, broker.ErrOutage) || errors.Is(err, broker.ErrHungUp) {
				t.Errorf("the proxy has no server, and Publish returned %v", err)
			}
		})
	}
}

// The message takes 45 s, which is longer than any publisher waits for a silent server.
func TestALargeMessagePassesASlowLink(t *testing.T) {
	servers.Long(t)
	for _, name := range []string{"Kafka", "RabbitMQ", "Redis", "SQS FIFO", "MQTT", "SQL", "HTTP"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := &link{bytesPerTenth: 2000}
			size := 900_000
			if name == "SQS FIFO" {
				size = 250_000 // ElasticMQ may take no more
			}
			if err := siteNamed(name).publisherBehind(t, l)(strings.Repeat("x", size)); err != nil {
				t.Error(err)
			}
		})
	}
}
