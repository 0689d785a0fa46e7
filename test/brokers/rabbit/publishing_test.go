package rabbit_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func publisher(t testing.TB, c rabbitbroker.PublisherConfig) *rabbitbroker.Publisher {
	t.Helper()
	p, err := rabbitbroker.NewPublisher(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeInTime(t, p) })
	return p
}

// wantFailed checks that exactly these messages of a Publish failed, each with
// want.
func wantFailed(t testing.TB, err, want error, indexes ...int) {
	t.Helper()
	var p *broker.PublishError
	if !errors.As(err, &p) {
		t.Fatalf("Publish returned %v, want a *PublishError", err)
	}
	if got := slices.Sorted(maps.Keys(p.Failed)); !slices.Equal(got, indexes) {
		t.Errorf("failed are %v, want %v: %v", got, indexes, err)
	}
	for i, e := range p.Failed {
		if !errors.Is(e, want) {
			t.Errorf("message %d: %v, want %v", i, e, want)
		}
	}
}

// TestConfirmedButUnroutable publishes messages that the server confirms and drops,
// between others that have the same content.
func TestConfirmedButUnroutable(t *testing.T) {
	t.Parallel()
	s := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{})
	nowhere := servers.UniqueName("nowhere")
	p := s.publisher(t)
	for range 20 {
		var ms []*yekbar.Message
		var lost []int
		for i := range 100 {
			m := &yekbar.Message{ID: "m-1", Topic: s.topic, Payload: []byte("x")}
			if i%7 == 3 {
				m.Topic, lost = nowhere, append(lost, i)
			}
			ms = append(ms, m)
		}
		wantFailed(t, p.Publish(t.Context(), ms), broker.ErrUnroutable, lost...)
	}
	s.onServer(t, func(ch *amqp.Channel) error { // the wrong twin publishes without "mandatory"
		if err := ch.Confirm(false); err != nil {
			return err
		}
		c, err := ch.PublishWithDeferredConfirm("", nowhere, false, false, amqp.Publishing{})
		if err == nil && !c.Wait() {
			err = errors.New("the server didn't confirm an unroutable message, so \"mandatory\" is not needed")
		}
		return err
	})
}

// An exchange of the type "headers" can route one message and return another, although both have the
// same routing key, ID and payload. Here they are different messages, because their sources differ.
func TestUnroutableByHeaders(t *testing.T) {
	t.Parallel()
	server := servers.RabbitMQ(t)
	s := subscribe(t, server, rabbitbroker.SourceConfig{})
	exchange := servers.UniqueName("exchange")
	s.onServer(t, func(ch *amqp.Channel) error {
		const durable, autoDelete = false, true
		return errors.Join(
			ch.ExchangeDeclare(exchange, "headers", durable, autoDelete, false, false, nil),
			ch.QueueBind(s.topic, "", exchange, false, amqp.Table{"region": "north"}),
		)
	})
	p := publisher(t, rabbitbroker.PublisherConfig{Connection: connection(t, server), Exchange: exchange})

	var ms []*yekbar.Message
	for _, region := range []string{"north", "south"} {
		m := &yekbar.Message{ID: "day-1", Source: region, Topic: "closed", Payload: []byte("{}")}
		m.Header.Set("region", region)
		ms = append(ms, m)
	}

	// The return can only be mistaken if it comes before the first message is confirmed.
	for range 20 {
		wantFailed(t, p.Publish(t.Context(), ms), broker.ErrUnroutable, 1)
	}
}

func TestMissingExchange(t *testing.T) {
	t.Parallel()
	server := servers.RabbitMQ(t)
	exchange := servers.UniqueName("exchange")
	p := publisher(t, rabbitbroker.PublisherConfig{Connection: connection(t, server), Exchange: exchange})
	m := []*yekbar.Message{{ID: "m-1", Topic: "placed"}}
	wantFailed(t, p.Publish(t.Context(), m), broker.ErrUnroutable, 0)

	// The same publisher works when the exchange exists. It routes to the queue by
	// key.
	s := subscribe(t, server, rabbitbroker.SourceConfig{Exchange: exchange, ExchangeType: "topic", Keys: []string{"placed"}})
	t.Cleanup(func() {
		s.onServer(t, func(ch *amqp.Channel) error { return ch.ExchangeDelete(exchange, false, false) })
	})
	if err := p.Publish(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	d := receive(t, s.source(t), 1)[0]
	if got, err := d.Message(); err != nil || got.Topic != "placed" {
		t.Errorf("received %+v, %v", got, err)
	}
	brokersuite.Ack(t, d)
}

// TestConfirmationLost cuts the connection after the server has stored a message
// and before its confirmation arrives.
func TestConfirmationLost(t *testing.T) {
	t.Parallel()
	forEachType(t, func(t *testing.T, queueType rabbitbroker.QueueType) {
		server := servers.RabbitMQ(t)
		s := subscribe(t, server, rabbitbroker.SourceConfig{Type: queueType})
		viaProxy := proxy.Start(t, server)
		p := publisher(t, rabbitbroker.PublisherConfig{Connection: connection(t, viaProxy.URL())})
		if err := p.Publish(t.Context(), messages(s.topic, 1, 1)); err != nil {
			t.Fatal(err)
		}
		fault := viaProxy.Arm(proxy.Fault{On: proxy.Contains("basic.publish"), Do: proxy.CutAfterReply})
		wantFailed(t, p.Publish(t.Context(), messages(s.topic, 2, 2)), broker.ErrOutage, 0)
		if err := fault.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		// The outbox would publish it again. The queue then has it twice.
		if err := p.Publish(t.Context(), messages(s.topic, 2, 2)); err != nil {
			t.Fatal(err)
		}
		ds := receive(t, s.source(t), 3)
		if a, b := brokersuite.ID(t, ds[1]), brokersuite.ID(t, ds[2]); a != "m-2" || b != "m-2" {
			t.Errorf("received %s and %s, want m-2 twice", a, b)
		}
		brokersuite.Ack(t, ds...)
	})
}

// TestConfirmTimeoutWithAFullWindow has a server that stops answering, and more
// messages than may be unconfirmed.
func TestConfirmTimeoutWithAFullWindow(t *testing.T) {
	t.Parallel()
	server := servers.RabbitMQ(t)
	s := subscribe(t, server, rabbitbroker.SourceConfig{})
	viaProxy := proxy.Start(t, server)
	c := rabbitbroker.PublisherConfig{Connection: connection(t, viaProxy.URL()), Window: 16, ConfirmTimeout: time.Second}
	c.Connection.Heartbeat = 5 * time.Minute // a missing heartbeat would end the wait too
	p := publisher(t, c)
	if err := p.Publish(t.Context(), messages(s.topic, 1, 100)); err != nil {
		t.Fatal(err)
	}
	viaProxy.Silence()
	published := make(chan error, 1)
	go func() { published <- p.Publish(context.WithoutCancel(t.Context()), messages(s.topic, 101, 200)) }()
	select {
	case err := <-published:
		var e *broker.PublishError
		if !errors.As(err, &e) || len(e.Failed) != 100 || !errors.Is(err, broker.ErrOutage) {
			t.Errorf("Publish returned %v, want an outage for all 100 messages", err)
		}
	case <-time.After(30 * time.Second):
		t.Error(testrun.TimeLimit + "Publish has not returned after 30 s, with a ConfirmTimeout of 1 s")
	}
}

// TestQueueFull has a queue that accepts one message and refuses the next ones. With
// the server's default it would confirm them, and drop the older ones.
func TestQueueFull(t *testing.T) {
	t.Parallel()
	s := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{
		Type: rabbitbroker.Classic, Arguments: map[string]any{"x-max-length": 1},
	})
	err := s.publisher(t).Publish(t.Context(), messages(s.topic, 1, 3))
	var p *broker.PublishError
	if !errors.As(err, &p) || len(p.Confirmed) == 0 || len(p.Failed) == 0 {
		t.Fatalf("Publish returned %v, want some refused messages", err)
	}
	wantWaitForRoom(t, err)
}

// wantWaitForRoom expects an outage with a pause. Without the pause, a relay counts attempts as
// soon as other messages get through.
func wantWaitForRoom(t testing.TB, err error) {
	t.Helper()
	if _, pauses := yekbar.RetryPause(err); !pauses || !errors.Is(err, broker.ErrOutage) {
		t.Errorf("Publish returned %v, want an outage that asks for a pause", err)
	}
}

// TestARelayWaitsForRoom has a slow consumer, and a relay that gives a message only one attempt.
func TestARelayWaitsForRoom(t *testing.T) {
	t.Parallel()
	const n = 6
	s := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{
		Type: rabbitbroker.Classic, Prefetch: 1, Arguments: map[string]any{"x-max-length": 2},
	})
	store := memtest.New()
	box := must.Get(outbox.New(store, outbox.Config{}))
	must.Succeed(t, store.InTx(t.Context(), func(ctx context.Context, tx *memstore.Tx) error {
		return box.Add(ctx, tx, messages(s.topic, 1, n)...)
	}))

	var log brokersuite.Log
	start(t, must.Get(outbox.NewRelay(store, s.publisher(t), outbox.RelayConfig{MaxAttempts: 1, Logger: log.Logger()})))
	awaitLog(t, &log, 1, "a queue is full")

	source := s.source(t)
	for range n {
		brokersuite.Ack(t, receive(t, source, 1)...)
	}
}

// sizeLimit has a server whose limit is once the configured one and once a smaller one.
func sizeLimit(t *testing.T, server *servers.Server, limit int) {
	t.Helper()
	s := subscribe(t, server.URL(), rabbitbroker.SourceConfig{})
	right := publisher(t, rabbitbroker.PublisherConfig{Connection: s.config.Connection, MaxMessageSize: limit})
	largest := func(more int) []*yekbar.Message {
		return []*yekbar.Message{{ID: "m-1", Topic: s.topic, Payload: make([]byte, limit+more)}}
	}
	if err := right.Publish(t.Context(), largest(0)); err != nil {
		t.Error(err)
	}
	wantFailed(t, right.Publish(t.Context(), largest(1)), broker.ErrTooLarge, 0)
	wrong := publisher(t, rabbitbroker.PublisherConfig{Connection: s.config.Connection})
	if err := wrong.Publish(t.Context(), largest(1)); err == nil || errors.Is(err, broker.ErrOutage) {
		t.Errorf("Publish of a message that the server refuses returned %v", err)
	}
	if err := wrong.Publish(t.Context(), messages(s.topic, 2, 2)); err != nil {
		t.Error(err)
	}
	headers := messages(s.topic, 3, 3)
	headers[0].Header.Add("trace", string(make([]byte, 200_000)))
	wantFailed(t, wrong.Publish(t.Context(), headers), broker.ErrTooLarge, 0)
	headers[0].Header.Set("trace", string(make([]byte, 130_000)))
	if err := wrong.Publish(t.Context(), headers); err != nil {
		t.Error(err)
	}
	source := s.source(t)
	brokersuite.Ack(t, receive(t, source, 3)...)

	// If one message is too large, the others must still be published.
	many := messages(s.topic, 11, 18)
	many[2].Payload = make([]byte, limit+1)
	wantFailed(t, wrong.Publish(t.Context(), many), broker.ErrTooLarge, 2)
	for seen := map[string]bool{}; len(seen) < 7; {
		d := receive(t, source, 1)[0]
		seen[brokersuite.ID(t, d)] = true
		brokersuite.Ack(t, d)
	}
}

// TestCloseEndsABlockedWrite closes a publisher whose server has stopped reading. Close cuts
// the connection for that, which must not pass for an outage.
func TestCloseEndsABlockedWrite(t *testing.T) {
	t.Parallel()
	s, link := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{}).through(t)
	s.config.Connection.Heartbeat = 5 * time.Minute
	p := publisher(t, rabbitbroker.PublisherConfig{Connection: s.config.Connection, MaxMessageSize: 64 << 20})
	stopped := link.Arm(proxy.Fault{On: proxy.Contains("basic.publish"), Do: proxy.Delay, Delay: time.Hour})
	published := make(chan error)
	go func() { // the message is larger than the buffers of the sockets
		published <- p.Publish(t.Context(), []*yekbar.Message{{ID: "m-1", Topic: s.topic, Payload: make([]byte, 64<<20)}})
	}()
	if err := stopped.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := p.Close(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Close returned %v, want the error of its context", err)
	}
	if err := <-published; !errors.Is(err, broker.ErrClosed) || errors.Is(err, broker.ErrOutage) {
		t.Errorf("Publish returned %v, want ErrClosed and no outage", err)
	}
}
