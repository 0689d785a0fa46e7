package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A subscription is a stream with one durable consumer on a server.
type subscription struct {
	js      jetstream.JetStream
	config  natsbroker.SourceConfig
	subject string
	url     string // for OpenSource
}

func connectNATS(t testing.TB, url string) jetstream.JetStream {
	t.Helper()
	nc, err := natsbroker.Connect(url, nats.ReconnectWait(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	return js
}

func newSubscription(t testing.TB, url string, lease time.Duration) *subscription {
	t.Helper()
	return subscribe(t, url, jetstream.StreamConfig{}, natsbroker.SourceConfig{AckWait: lease})
}

// newSingleActive is newSubscription with SourceConfig.SingleActive.
func newSingleActive(t testing.TB, url string, lease time.Duration) *subscription {
	t.Helper()
	return subscribe(t, url, jetstream.StreamConfig{}, natsbroker.SourceConfig{AckWait: lease, SingleActive: true})
}

// subscribe creates a stream and a consumer with these settings, and gives them their names.
func subscribe(t testing.TB, url string, stream jetstream.StreamConfig, c natsbroker.SourceConfig) *subscription {
	t.Helper()
	servers.Lease(t, c.AckWait)
	s := &subscription{js: connectNATS(t, url), subject: servers.UniqueName("orders"), config: c}
	s.config.Stream = s.subject
	s.config.Durable = "inventory"
	s.config.MaxAckPending = cmp.Or(c.MaxAckPending, 5000)
	s.url = url + "/" + s.config.Stream + "/" + s.config.Durable
	if c.SingleActive {
		s.url += "?single_active=true"
	}

	stream.Name = s.subject
	stream.Subjects = []string{s.subject}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := natsbroker.EnsureStream(ctx, s.js, stream); err != nil {
		t.Fatal(err)
	}
	if err := natsbroker.EnsureConsumer(ctx, s.js, s.config); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := s.js.DeleteStream(ctx, s.subject); err != nil {
			t.Errorf("delete the test's stream: %v", err)
		}
	})
	return s
}

func (s *subscription) source(t testing.TB) *natsbroker.Source {
	t.Helper()
	source, err := natsbroker.NewSource(t.Context(), s.js, s.config)
	if err != nil {
		t.Fatal(err)
	}
	return source
}

func (s *subscription) publish(t testing.TB, n int) {
	t.Helper()
	p, err := natsbroker.NewPublisher(s.js, natsbroker.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprintf("m-%d", i+1), Topic: s.subject, Payload: []byte("x")}
	}
	if err := p.Publish(t.Context(), ms); err != nil {
		t.Fatal(err)
	}
}

func (s *subscription) fixture() *brokertest.Fixture {
	return &brokertest.Fixture{
		Source: func(ctx context.Context) (broker.Source, error) {
			return natsbroker.NewSource(ctx, s.js, s.config)
		},
		Publisher: func(context.Context) (broker.Publisher, error) {
			return natsbroker.NewPublisher(s.js, natsbroker.PublisherConfig{})
		},
		Topic:      s.subject,
		Unroutable: servers.UniqueName("nowhere"),
		PublishUndecodable: func(ctx context.Context) ([]byte, error) {
			bad := []byte(`{"specversion":"1.0","id":`)
			_, err := s.js.PublishMsg(ctx, &nats.Msg{Subject: s.subject, Data: bad,
				Header: nats.Header{"content-type": {"application/cloudevents+json"}}})
			return bad, err
		},
		HeaderValues: [][]byte{{0xff, 0, 1}, []byte("é"), []byte("a  b: c%41")},
	}
}

// newSubscriptionOn creates a stream with the settings of c, and a durable consumer.
func newSubscriptionOn(t testing.TB, c jetstream.StreamConfig, filter ...string) *subscription {
	t.Helper()
	return newSubscriptionAt(t, servers.NATS(t), c, filter...)
}

// newSubscriptionAt is newSubscriptionOn for a server of the test's own.
func newSubscriptionAt(t testing.TB, url string, c jetstream.StreamConfig, filter ...string) *subscription {
	t.Helper()
	s := &subscription{js: connectNATS(t, url), subject: servers.UniqueName("orders")}
	c.Name = s.subject
	if len(c.Subjects) == 0 {
		c.Subjects = []string{s.subject}
	}
	s.config = natsbroker.SourceConfig{Stream: c.Name, Durable: "inventory", Subjects: filter}
	if err := natsbroker.EnsureStream(t.Context(), s.js, c); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.js.DeleteStream(context.WithoutCancel(t.Context()), c.Name) })
	if err := natsbroker.EnsureConsumer(t.Context(), s.js, s.config); err != nil {
		t.Fatal(err)
	}
	return s
}

// receiveFrom returns the next value of a channel, and fails after 20 seconds.
func receiveFrom[T any](t testing.TB, from <-chan T, what string) (v T) {
	t.Helper()
	select {
	case v = <-from:
	case <-time.After(20 * time.Second):
		t.Fatalf("%s: nothing was reported", what)
	}
	return v
}

func (s *subscription) publisher(t testing.TB) *natsbroker.Publisher {
	t.Helper()
	p, err := natsbroker.NewPublisher(s.js, natsbroker.PublisherConfig{Stream: s.config.Stream})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func (s *subscription) stored(t testing.TB) uint64 {
	t.Helper()
	stream, err := s.js.Stream(t.Context(), s.config.Stream)
	if err != nil {
		t.Fatal(err)
	}
	return stream.CachedInfo().State.Msgs
}

// receiveAll receives and acknowledges n messages. Each call of Receive is cancelled after
// patience.
func receiveAll(t *testing.T, s broker.Source, n int, patience time.Duration) {
	t.Helper()
	all, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for got := 0; got < n; {
		ctx, cancel := context.WithTimeout(all, patience)
		ds, err := s.Receive(ctx, 8)
		cancel()
		if err != nil && (all.Err() != nil || !errors.Is(err, context.DeadlineExceeded)) {
			t.Fatalf("after %d of %d: %v", got, n, err)
		}
		for _, d := range ds {
			if err := d.Ack(all); err != nil {
				t.Error(err)
			}
		}
		got += len(ds)
	}
}

// publishRaw publishes a message without an ID, so that the server never takes it for a
// repeat.
func (s *subscription) publishRaw(t *testing.T) {
	if _, err := s.js.Publish(t.Context(), s.subject, []byte("x")); err != nil {
		t.Error(err)
	}
}

// recreate deletes the stream with its consumer, and creates both again.
func (s *subscription) recreate(t testing.TB) {
	t.Helper()
	stream, err := s.js.Stream(t.Context(), s.config.Stream)
	if err == nil {
		err = s.js.DeleteStream(t.Context(), s.config.Stream)
	}
	if err == nil {
		c := stream.CachedInfo().Config
		err = natsbroker.EnsureStream(t.Context(), s.js, jetstream.StreamConfig{Name: c.Name, Subjects: c.Subjects})
	}
	if err == nil {
		err = natsbroker.EnsureConsumer(t.Context(), s.js, s.config)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func receiveOne(t testing.TB, s broker.Source) broker.Delivery {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for {
		ds, err := s.Receive(ctx, 1)
		if err == nil {
			return ds[0]
		}
		if !errors.Is(err, broker.ErrOutage) {
			t.Fatal(err)
		}
	}
}

func unacknowledged(t testing.TB, s *subscription) (held int, waiting uint64) {
	t.Helper()
	c, err := s.js.Consumer(t.Context(), s.config.Stream, s.config.Durable)
	if err != nil {
		t.Fatal(err)
	}
	info := c.CachedInfo()
	return info.NumAckPending, info.NumPending
}
