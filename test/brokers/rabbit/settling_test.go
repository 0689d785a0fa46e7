package rabbit_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

const waitLimit = 30 * time.Second

// receive returns n deliveries. It ignores outages.
func receive(t testing.TB, s broker.Source, n int) []broker.Delivery {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	var ds []broker.Delivery
	for len(ds) < n {
		got, err := s.Receive(ctx, n-len(ds))
		if err != nil && !errors.Is(err, broker.ErrOutage) {
			t.Fatalf("delivery %d of %d: %v", len(ds)+1, n, err)
		}
		ds = append(ds, got...)
	}
	return ds
}

// receiveError returns the error of one Receive.
func receiveError(t testing.TB, s broker.Source) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	_, err := s.Receive(ctx, 1)
	return err
}

// wantNoDelivery checks that Receive returns nothing for a while.
func wantNoDelivery(t testing.TB, s broker.Source, why string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if ds, err := s.Receive(ctx, 10); len(ds) > 0 || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%s: Receive returned %d deliveries, %v", why, len(ds), err)
	}
}

// forEachType runs a test on a queue of each type.
func forEachType(t *testing.T, run func(t *testing.T, queueType rabbitbroker.QueueType)) {
	t.Helper()
	for _, queueType := range queueTypes {
		t.Run(string(queueType), func(t *testing.T) {
			t.Parallel()
			run(t, queueType)
		})
	}
}

// TestLaterAckCoversNothingEarlier acknowledges m-2 while m-1 is unsettled. Only
// m-1 must be delivered again. With AMQP's flag "multiple" it would be acknowledged
// too.
func TestLaterAckCoversNothingEarlier(t *testing.T) {
	t.Parallel()
	forEachType(t, func(t *testing.T, queueType rabbitbroker.QueueType) {
		s := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{Type: queueType})
		s.publish(t, 1, 2)
		source := s.source(t)
		ds := receive(t, source, 2)
		brokersuite.Ack(t, ds[1])
		closeInTime(t, source)
		next := s.source(t)
		again := receive(t, next, 1)
		if got := brokersuite.ID(t, again[0]); got != "m-1" {
			t.Errorf("%s was delivered again, want m-1", got)
		}
		brokersuite.Ack(t, again...)
		wantNoDelivery(t, next, "both are acknowledged")

		s.publish(t, 3, 4)
		s.onServer(t, func(ch *amqp.Channel) error { // the wrong twin
			for range 2 {
				m, err := getMessage(t, ch, s.topic)
				if err != nil {
					return err
				}
				if m.MessageId == "m-4" {
					return m.Ack(true)
				}
			}
			return errors.New("m-4 was not delivered")
		})
		wantNoDelivery(t, next, "an acknowledgement of m-4 with multiple covers m-3")
	})
}

// getMessage waits until the queue has a message.
func getMessage(t testing.TB, ch *amqp.Channel, queue string) (amqp.Delivery, error) {
	t.Helper()
	for end := time.Now().Add(waitLimit); time.Now().Before(end); {
		if m, ok, err := ch.Get(queue, false); ok || err != nil {
			return m, err
		}
	}
	return amqp.Delivery{}, errors.New("the queue stayed empty")
}

// TestStaleAcknowledgement settles a delivery of a broken connection. The next
// connection has delivered the message again, with the same delivery tag.
func TestStaleAcknowledgement(t *testing.T) {
	t.Parallel()
	forEachType(t, func(t *testing.T, queueType rabbitbroker.QueueType) {
		server := servers.RabbitMQ(t)
		s := subscribe(t, server, rabbitbroker.SourceConfig{Type: queueType})
		viaProxy, p := s.through(t)
		source := viaProxy.source(t)
		s.publish(t, 1, 1)
		old := receive(t, source, 1)[0]
		p.CutAll()
		again := receive(t, source, 1)[0]
		select {
		case <-old.Lost():
		default:
			t.Error("Lost is not closed")
		}
		if err := old.Ack(t.Context()); !errors.Is(err, broker.ErrLost) {
			t.Errorf("the stale Ack returned %v, want ErrLost", err)
		}
		if err := old.Nack(t.Context(), 0); !errors.Is(err, broker.ErrLost) {
			t.Errorf("the stale Nack returned %v, want ErrLost", err)
		}
		if _, redelivered := again.Attempt(); !redelivered {
			t.Error("the second delivery is not marked as redelivered")
		}
		// If the stale settlings had reached the server, it would have closed the
		// channel.
		brokersuite.Ack(t, again)
		s.publish(t, 2, 2)
		brokersuite.Ack(t, receive(t, source, 1)...)
		closeInTime(t, source)
		wantNoDelivery(t, s.source(t), "all are acknowledged")

		s.onServer(t, func(ch *amqp.Channel) error { // the wrong twin
			closed := ch.NotifyClose(make(chan *amqp.Error, 1))
			if err := ch.Ack(1, false); err != nil {
				return err
			}
			if err := <-closed; err == nil || err.Code != amqp.PreconditionFailed {
				return fmt.Errorf("a tag of another channel: %w, want the channel closed", err)
			}
			return nil
		})
	})
}

// TestAcknowledgementLostOnTheWay cuts the connection before the server has read an
// acknowledgement. The client can't notice that.
func TestAcknowledgementLostOnTheWay(t *testing.T) {
	t.Parallel()
	forEachType(t, func(t *testing.T, queueType rabbitbroker.QueueType) {
		server := servers.RabbitMQ(t)
		s := subscribe(t, server, rabbitbroker.SourceConfig{Type: queueType})
		viaProxy, p := s.through(t)
		source := viaProxy.source(t)
		s.publish(t, 1, 1)
		d := receive(t, source, 1)[0]
		fault := p.Arm(proxy.Fault{On: proxy.Contains("basic.ack"), Do: proxy.CutBefore})
		brokersuite.Ack(t, d)
		if err := fault.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		again := receive(t, source, 1)[0]
		if _, redelivered := again.Attempt(); !redelivered || brokersuite.ID(t, again) != "m-1" {
			t.Errorf("%s was delivered, redelivered %v", brokersuite.ID(t, again), redelivered)
		}
		brokersuite.Ack(t, again)
		wantNoDelivery(t, source, "it is acknowledged")
	})
}

// TestWorkerStaysBelowTheDeliveryLimit has a message that always fails, and workers
// that are stopped and started. The worker must set the message aside before it
// reaches the server's delivery limit. The server must never drop one.
func TestWorkerStaysBelowTheDeliveryLimit(t *testing.T) {
	t.Parallel()
	server := servers.RabbitMQ(t)
	dead := servers.UniqueName("dead")
	s := subscribe(t, server, rabbitbroker.SourceConfig{DeliveryLimit: 8, DeadLetterExchange: "amq.direct", DeadLetterKey: dead})
	s.onServer(t, func(ch *amqp.Channel) error {
		if _, err := ch.QueueDeclare(dead, true, false, false, false, nil); err != nil {
			return err
		}
		return ch.QueueBind(dead, dead, "amq.direct", false, nil)
	})
	t.Cleanup(func() {
		s.onServer(t, func(ch *amqp.Channel) error {
			_, err := ch.QueueDelete(dead, false, false, false)
			return err
		})
	})
	store := memtest.New()
	failures := make(chan struct{}, 100)
	consumer, err := yekbar.NewConsumer("inventory", store, func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
		if m.ID == "m-2" {
			failures <- struct{}{}
			return errors.New("no such article")
		}
		return nil
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	const n, attempts = 20, 5
	s.publish(t, 1, n)
	var acked, aside int64
	for run := 0; (acked < n || aside == 0) && run < 10; run++ {
		source := s.source(t)
		w, err := worker.New(source, consumer, worker.Config{
			MaxAttempts: attempts, Backoff: yekbar.Backoff{Min: time.Millisecond, Max: 2 * time.Millisecond}, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
		ended := make(chan error, 1)
		go func() { ended <- w.Run(ctx) }()
		for run >= attempts-1 && (acked+w.Stats().Acked < n || aside+w.Stats().SetAside == 0) && ctx.Err() == nil {
			select {
			case <-failures:
			case <-time.After(10 * time.Millisecond):
			}
		}
		if run < attempts-1 && aside == 0 { // stop the worker while its buffer is full
			select {
			case <-failures:
			case <-ctx.Done():
			}
		}
		cancel()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		closeInTime(t, source)
		acked, aside = acked+w.Stats().Acked, aside+w.Stats().SetAside
	}
	if aside != 1 {
		t.Errorf("%d messages were set aside, want 1", aside)
	}
	wantNoDelivery(t, s.source(t), "20 are acknowledged or set aside")
	s.onServer(t, func(ch *amqp.Channel) error {
		if m, ok, err := ch.Get(dead, true); ok || err != nil {
			return errors.Join(fmt.Errorf("the server has dead-lettered %q", m.MessageId), err)
		}
		return nil
	})

	s.publish(t, n+1, n+1)
	s.onServer(t, func(ch *amqp.Channel) error { // the wrong twin always gives the message back
		for range 9 {
			m, err := getMessage(t, ch, s.topic)
			if err != nil {
				return err
			}
			if err := m.Nack(false, true); err != nil {
				return err
			}
		}
		_, err := getMessage(t, ch, dead)
		return err
	})
}

// shortenAckTimeout makes the server close a new channel if a delivery is not settled in
// time. By default it checks that only once a minute.
func shortenAckTimeout(t testing.TB, server *servers.Server, timeout time.Duration) {
	t.Helper()
	ctl(t, server, "eval", fmt.Sprintf("application:set_env(rabbit, consumer_timeout, %d), application:set_env(rabbit, channel_tick_interval, %d).",
		timeout.Milliseconds(), timeout.Milliseconds()/4))
}

// TestAckTimeout runs the suite on a server that closes the channel if a delivery
// is not settled within two seconds. It is not parallel, because the suite counts
// the goroutines of the process. TestServerOfItsOwn has the short tests of the timeout.
func TestAckTimeout(t *testing.T) {
	servers.Long(t)
	server := servers.StartRabbitMQ(t, servers.Options{})
	shortenAckTimeout(t, server, 2*time.Second)
	brokertest.Run(t, func(t *testing.T) *brokertest.Fixture {
		return subscribe(t, server.URL(), rabbitbroker.SourceConfig{AckTimeout: 2 * time.Second}).fixture()
	})
}

// TestPrefetchFollowsALowerLimit checks that a source which once asked for many messages
// leaves later ones to others.
func TestPrefetchFollowsALowerLimit(t *testing.T) {
	t.Parallel()
	s := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{})
	source := s.source(t)
	for i, limit := range []int{100, 1} {
		s.publish(t, i+1, i+1)
		if _, err := source.Receive(t.Context(), limit); err != nil {
			t.Fatal(err)
		}
	}
	s.publish(t, 3, 10)
	receive(t, s.source(t), 8)
}

// TestGiveBackBuffer lets messages arrive for a Receive that has returned.
func TestGiveBackBuffer(t *testing.T) {
	t.Parallel()
	s := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{Type: rabbitbroker.Classic})
	source := s.source(t)
	s.publish(t, 1, 1)
	if _, err := source.Receive(t.Context(), 100); err != nil {
		t.Fatal(err)
	}
	s.publish(t, 2, 10)
	receive(t, source, 1)
	source.GiveBackBuffer()
	receive(t, s.source(t), 8)
}
