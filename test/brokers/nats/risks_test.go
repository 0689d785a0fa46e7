package nats

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// expectRisk opens a source. It must have one risk with this text and a repair, or none if
// want is empty.
func (s *subscription) expectRisk(t testing.TB, want string) {
	t.Helper()
	var source broker.Source = s.source(t)
	defer func() { _ = source.Close(t.Context()) }()
	examined, ok := source.(broker.Examined)
	if !ok {
		t.Fatal("the source does not look for risks")
	}
	risks, err := examined.Risks(t.Context())
	if err != nil || len(risks) != min(len(want), 1) || want != "" && (!strings.Contains(risks[0].Text, want) || risks[0].Mend == "") {
		t.Errorf("Risks returned %q, %v; want %q", risks, err, want)
	}
}

func TestRisksOfStreams(t *testing.T) {
	t.Parallel()
	expiring := jetstream.StreamConsumerLimits{InactiveThreshold: time.Hour} // new consumers inherit it
	for name, c := range map[string]struct {
		stream jetstream.StreamConfig
		want   string
	}{
		"defaults":                  {},
		"limits":                    {stream: jetstream.StreamConfig{MaxMsgs: 10, MaxAge: time.Hour, ConsumerLimits: expiring}},
		"memory":                    {jetstream.StreamConfig{Storage: jetstream.MemoryStorage}, "only in memory"},
		"a queue that drops":        {jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy, MaxMsgs: 10}, "deletes its oldest"},
		"a queue that refuses":      {stream: jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy, MaxMsgs: 10, Discard: jetstream.DiscardNew}},
		"a consumer that is erased": {jetstream.StreamConfig{Retention: jetstream.InterestPolicy, ConsumerLimits: expiring}, "inactive_threshold"},
	} {
		t.Run(name, func(t *testing.T) { newSubscriptionOn(t, c.stream).expectRisk(t, c.want) })
	}
}

// TestMaxDeliverLoses shows what a limit of deliveries can lose: sources end before anybody
// has stored the message. The server then goes on with the next one.
func TestMaxDeliverLoses(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.NATS(t), time.Minute)
	s.config.Durable, s.config.MaxDeliver = "limited", 2
	if err := natsbroker.EnsureConsumer(t.Context(), s.js, s.config); err != nil {
		t.Fatal(err)
	}
	s.expectRisk(t, "after 2 deliveries")
	s.publish(t, 2)
	for _, want := range []string{"m-1", "m-1", "m-2"} {
		source := s.source(t)
		ds, err := source.Receive(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		if m, err := ds[0].Message(); err != nil || m.ID != want {
			t.Fatalf("received %+v, %v; want %s", m, err, want)
		}
		if err := errors.Join(ds[0].Nack(t.Context(), 0), source.Close(t.Context())); err != nil {
			t.Fatal(err)
		}
	}

	consumer, err := s.js.Consumer(t.Context(), s.config.Stream, s.config.Durable)
	if err != nil {
		t.Fatal(err)
	}
	repaired := consumer.CachedInfo().Config
	repaired.MaxDeliver = -1
	if _, err := s.js.UpdateConsumer(t.Context(), s.config.Stream, repaired); err != nil {
		t.Fatal(err)
	}
	s.expectRisk(t, "")
}

func TestMaxAckPendingIsComparedForTheOrder(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.NATS(t), time.Minute)
	s.config.MaxAckPending = 1
	source := s.source(t)
	expect := func(needed bool, want int) {
		t.Helper()
		source.NeedOrder(needed)
		must.Get(source.Positions(t.Context())) // reads the consumer again
		if risks := source.OrderRisks(t.Context()); len(risks) != want {
			t.Errorf("the risks are %q, want %d", risks, want)
		}
	}
	expect(true, 1)
	expect(false, 0)

	config := must.Get(s.js.Consumer(t.Context(), s.config.Stream, s.config.Durable)).CachedInfo().Config
	config.MaxAckPending = 1
	must.Get(s.js.UpdateConsumer(t.Context(), s.config.Stream, config))
	expect(true, 0)
}
