package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// waitTimeout limits each wait.
const waitTimeout = 60 * time.Second

// A subscription is a topic and a consumer group that only one test uses.
type subscription struct {
	config kafkabroker.SourceConfig
	topic  string
	lock   time.Duration // of a share group
	losses *losses
	log    *brokersuite.Log
}

func brokerAddresses(urls ...string) []string {
	var all []string
	for _, url := range urls {
		all = append(all, strings.TrimPrefix(url, "kafka://"))
	}
	return all
}

// newSubscription creates the topic.
func newSubscription(t testing.TB, brokers []string, topic kafkabroker.TopicConfig) *subscription {
	t.Helper()
	s := &subscription{topic: servers.UniqueName("orders"), losses: new(losses), log: new(brokersuite.Log)}
	topic.Brokers, topic.Topics = brokers, []string{s.topic}
	if topic.Partitions == 0 {
		topic.Partitions = 1
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	retryOutages(ctx, t, func() error { return kafkabroker.EnsureTopics(ctx, topic) })
	s.config = kafkabroker.SourceConfig{
		Brokers: brokers, Topics: []string{s.topic}, Group: servers.UniqueName("inventory"),
		Session: servers.LongLease, Rebalance: 10 * time.Second, Drain: 5 * time.Second,
		OnLoss: s.losses.add, Logger: s.log.Logger(),
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf(testrun.Note+"the sources' log:\n%s", s.log.String())
		}
	})
	return s
}

// shortSession is for tests that wait until the group removes a member that is gone.
const shortSession = 3 * time.Second

// withSession sets the session timeout, which is a member's lease.
func (s *subscription) withSession(t testing.TB, d time.Duration) *subscription {
	t.Helper()
	s.config.Session = servers.Lease(t, d)
	return s
}

// retryOutages repeats try while it returns an outage, because the broker may still be
// starting or be slow.
func retryOutages(ctx context.Context, t testing.TB, try func() error) {
	t.Helper()
	err := try()
	for errors.Is(err, broker.ErrOutage) && ctx.Err() == nil {
		err = try()
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (s *subscription) source(t testing.TB) *kafkabroker.Source {
	t.Helper()
	return openSource(t, s.config)
}

func openSource(t testing.TB, c kafkabroker.SourceConfig) *kafkabroker.Source {
	t.Helper()
	source, err := kafkabroker.NewSource(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { brokersuite.CloseSource(t, source) })
	return source
}

func (s *subscription) publisher(t testing.TB) *kafkabroker.Publisher {
	t.Helper()
	p, err := kafkabroker.NewPublisher(t.Context(), kafkabroker.PublisherConfig{Brokers: s.config.Brokers, Timeout: waitTimeout / 2})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		if err := p.Close(ctx); err != nil {
			t.Errorf("closing the publisher: %v", err)
		}
	})
	return p
}

// numbered returns n messages with IDs from m-first on, and the given number of keys.
func (s *subscription) numbered(first, n, keys int) []*yekbar.Message {
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprintf("m-%d", first+i), Topic: s.topic, OrderingKey: fmt.Sprintf("k-%d", (first+i)%keys), Payload: []byte("x")}
	}
	return ms
}

func (s *subscription) publish(t testing.TB, ms ...*yekbar.Message) {
	t.Helper()
	if err := s.publisher(t).Publish(t.Context(), ms); err != nil {
		t.Fatal(err)
	}
}

func (s *subscription) client(t testing.TB, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(s.config.Brokers...), kgo.MetadataMinAge(100 * time.Millisecond), kgo.DisableClientMetrics()}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func (s *subscription) admin(t testing.TB) *kadm.Client {
	t.Helper()
	return kadm.NewClient(s.client(t))
}

// committedOffset returns the group's offset in a partition, or -1 if there is none.
func (s *subscription) committedOffset(t testing.TB, partition int32) int64 {
	t.Helper()
	offsets, err := s.admin(t).FetchOffsets(t.Context(), s.config.Group)
	if err != nil {
		t.Fatal(err)
	}
	if o, ok := offsets.Lookup(s.topic, partition); ok {
		return o.At
	}
	return -1
}

func (s *subscription) fixture() *brokertest.Fixture {
	return &brokertest.Fixture{
		Source: func(ctx context.Context) (broker.Source, error) { return kafkabroker.NewSource(ctx, s.config) },
		Publisher: func(ctx context.Context) (broker.Publisher, error) {
			return kafkabroker.NewPublisher(ctx, kafkabroker.PublisherConfig{Brokers: s.config.Brokers, Topics: []string{s.topic}, Timeout: waitTimeout / 2})
		},
		Topic:      s.topic,
		Unroutable: servers.UniqueName("nowhere"),
		PublishUndecodable: func(ctx context.Context) ([]byte, error) {
			bad := []byte(`{"specversion":"1.0","id":`)
			client, err := kgo.NewClient(kgo.SeedBrokers(s.config.Brokers...))
			if err != nil {
				return nil, err
			}
			defer client.Close()
			return bad, client.ProduceSync(ctx, &kgo.Record{Topic: s.topic, Value: bad,
				Headers: []kgo.RecordHeader{{Key: "content-type", Value: []byte("application/cloudevents+json")}}}).FirstErr()
		},
		AcksSurvive:  true,
		HeaderValues: [][]byte{{0xff, 0, 1}, []byte("é"), []byte(" a  b: c%41\r\n")},
	}
}

// expectNone fails the test if a message arrives within d.
func expectNone(t testing.TB, s broker.Source, d time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	if ds, err := s.Receive(ctx, 1); len(ds) > 0 || ctx.Err() == nil {
		t.Fatalf("received %d messages, %v, want none", len(ds), err)
	}
}

// losses collects the losses that sources report.
type losses struct {
	mu  sync.Mutex
	all []kafkabroker.Loss
}

func (l *losses) add(loss kafkabroker.Loss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, loss)
}

func (l *losses) list() []kafkabroker.Loss {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]kafkabroker.Loss(nil), l.all...)
}

func deadline(t testing.TB, at time.Time) (context.Context, context.CancelFunc) {
	t.Helper()
	return context.WithDeadline(t.Context(), at)
}

func offsetsAt(topic string, to int64) kadm.Offsets {
	o := kadm.Offsets{}
	o.Add(kadm.Offset{Topic: topic, Partition: 0, At: to})
	return o
}
