package nats

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestCancelledReceives cancels calls of Receive while messages are on their way. Those
// messages must arrive with the next calls, and not only after their lease.
func TestCancelledReceives(t *testing.T) {
	t.Parallel()
	sub := newSubscription(t, servers.NATS(t), time.Minute)
	source := sub.source(t)
	published := make(chan struct{})
	go func() {
		defer close(published)
		for range 300 {
			sub.publishRaw(t)
		}
	}()
	receiveAll(t, source, 300, 200*time.Microsecond)
	<-published
	if err := source.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestRequestLimits uses a consumer that allows only small and short requests for messages.
func TestRequestLimits(t *testing.T) {
	t.Parallel()
	sub := newSubscription(t, servers.NATS(t), time.Minute)
	js, err := jetstream.NewWithAPIPrefix(sub.js.Conn(), "$JS.API")
	if err != nil {
		t.Fatal(err)
	}
	sub.config.Durable = "limited"
	if _, err := js.CreateConsumer(t.Context(), sub.config.Stream, jetstream.ConsumerConfig{
		Durable: sub.config.Durable, AckPolicy: jetstream.AckExplicitPolicy, MaxRequestBatch: 3, MaxRequestMaxBytes: 1000, MaxRequestExpires: 200 * time.Millisecond,
	}); err != nil {
		t.Fatal(err)
	}
	source, err := natsbroker.NewSource(t.Context(), js, sub.config)
	if err != nil {
		t.Fatal(err)
	}
	sub.publish(t, 10)
	receiveAll(t, source, 10, 5*time.Second)
	later := time.AfterFunc(time.Second, func() { sub.publishRaw(t) }) // the first requests have expired by then
	defer later.Stop()
	receiveAll(t, source, 1, 10*time.Second)
	if err := source.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestMessagesThatLookLikeStatuses receives messages with the header by which the server
// says that a request has expired, or is alive.
func TestMessagesThatLookLikeStatuses(t *testing.T) {
	t.Parallel()
	sub := newSubscription(t, servers.NATS(t), time.Minute)
	source := sub.source(t)
	for _, status := range []string{"100", "408", "503"} {
		if _, err := sub.js.PublishMsg(t.Context(), &nats.Msg{Subject: sub.subject, Header: nats.Header{"Status": {status}}}); err != nil {
			t.Fatal(err)
		}
	}
	receiveAll(t, source, 3, 10*time.Second)
	if err := source.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestLargeMessages has more bytes than the server buffers for a client, and one message
// above broker.ReceiveBytes. Each is given back once, and no delivery may be skipped.
func TestLargeMessages(t *testing.T) {
	t.Parallel()
	server := servers.StartNATS(t, servers.Options{Settings: map[string]string{"max_payload": "18MB", "max_pending": "36MB"}})
	sub := newSubscription(t, server.URL(), time.Minute)
	const n = 25
	for i := range n {
		size := 1 << 20
		if i == 20 {
			size += broker.ReceiveBytes
		}
		if _, err := sub.js.Publish(t.Context(), sub.subject, make([]byte, size)); err != nil {
			t.Fatal(err)
		}
	}
	source := sub.source(t)
	defer brokersuite.CloseSource(t, source)
	ds, err := source.Receive(t.Context(), n)
	if err != nil {
		t.Fatal(err)
	}
	sub.waitUntil(t, "the requests are served", func(c *jetstream.ConsumerInfo) bool { return c.NumWaiting == 0 })
	if held, _ := unacknowledged(t, sub); held > 16 {
		t.Errorf("one Receive has loaded %d messages, want at most 16", held)
	}
	for _, d := range append(ds, brokersuite.Receive(t, source, n-len(ds))...) {
		if err := d.Nack(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
	}
	for _, d := range brokersuite.Receive(t, source, n) {
		if attempt, _ := d.Attempt(); attempt != 2 {
			t.Errorf("the second delivery of %s has the number %d", d.Coordinates(), attempt)
		}
	}
}

// TestGiveBackBuffer lets messages arrive for a request whose Receive has returned.
func TestGiveBackBuffer(t *testing.T) {
	t.Parallel()
	sub := newSubscription(t, servers.NATS(t), time.Hour)
	busy, other := sub.source(t), sub.source(t)
	defer brokersuite.CloseSource(t, busy)
	defer brokersuite.CloseSource(t, other)
	sub.publishRaw(t)
	ds, err := busy.Receive(t.Context(), 100)
	if err != nil {
		t.Fatal(err)
	}
	sub.publish(t, 9)
	sub.waitUntil(t, "all messages are delivered", func(c *jetstream.ConsumerInfo) bool { return c.NumAckPending == 10 })
	busy.GiveBackBuffer()
	if err := ds[0].Nack(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	receiveAll(t, other, 2, time.Minute) // the last ones may still have been on their way
}

// waitUntil waits for a state of the consumer.
func (s *subscription) waitUntil(t *testing.T, what string, holds func(*jetstream.ConsumerInfo) bool) {
	t.Helper()
	await.True(t, waitTimeout, what, func() bool {
		wait.For(t.Context(), 10*time.Millisecond) // a request that was just sent is not in the state yet
		c, err := s.js.Consumer(t.Context(), s.config.Stream, s.config.Durable)
		must.Succeed(t, err)
		return holds(c.CachedInfo())
	})
}
