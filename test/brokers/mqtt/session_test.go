package mqtt_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func publish(t testing.TB, p broker.Publisher, topic string, from, to int) {
	t.Helper()
	var ms []*yekbar.Message
	for i := from; i <= to; i++ {
		ms = append(ms, &yekbar.Message{ID: fmt.Sprintf("m-%d", i), Topic: topic, OrderingKey: "k"})
	}
	if err := p.Publish(withTimeout(t), ms); err != nil {
		t.Fatal(err)
	}
}

func ack(t testing.TB, ds ...broker.Delivery) {
	t.Helper()
	for _, d := range ds {
		if err := d.Ack(withTimeout(t)); err != nil {
			t.Fatal(err)
		}
	}
}

// receiveAfterOutage returns n deliveries. It ignores outages.
func receiveAfterOutage(t testing.TB, s broker.Source, n int) []broker.Delivery {
	t.Helper()
	ctx := withTimeout(t)
	var all []broker.Delivery
	for len(all) < n {
		ds, err := s.Receive(ctx, n-len(all))
		if err != nil && !errors.Is(err, broker.ErrOutage) {
			t.Fatal(err)
		}
		if all = append(all, ds...); err != nil {
			<-time.After(20 * time.Millisecond)
		}
	}
	return all
}

func wantLost(t testing.TB, d broker.Delivery) {
	t.Helper()
	select {
	case <-d.Lost():
	case <-time.After(waitLimit):
		t.Fatal("the delivery is not lost")
	}
	if err := d.Ack(withTimeout(t)); !errors.Is(err, broker.ErrLost) {
		t.Fatalf("Ack of a lost delivery returned %v", err)
	}
}

// Packet identifiers start again on each connection. A late acknowledgement for the
// earlier connection would acknowledge another message.
func TestStaleAcknowledgement(t *testing.T) {
	t.Parallel()
	server := servers.StartMosquitto(t, servers.Options{})
	c := subscribe(t, server.URL())
	s, p := newSource(t, c), publisher(t, server.URL())
	publish(t, p, c.Filters[0], 1, 1)
	before := receive(t, s, 1)[0]
	if err := server.Restart(); err != nil {
		t.Fatal(err)
	}
	now := receiveAfterOutage(t, s, 1)[0]
	if _, again := now.Attempt(); !again || brokersuite.ID(t, now) != "m-1" {
		t.Errorf("%q was delivered, redelivered %v", brokersuite.ID(t, now), again)
	}
	wantLost(t, before)
	closeInTime(t, s)
	s = newSource(t, c)
	last := receive(t, s, 1)[0]
	if brokersuite.ID(t, last) != "m-1" {
		t.Errorf("%q was delivered", brokersuite.ID(t, last))
	}
	ack(t, last)
	closeInTime(t, s)
	wantNoDelivery(t, newSource(t, c), 500*time.Millisecond)
}

// Close loses no acknowledgement while the server is still sending messages.
func TestCloseWithBacklog(t *testing.T) {
	t.Parallel()
	const rounds, each = 30, 10
	url := servers.Mosquitto(t)
	c := subscribe(t, url)
	c.ReceiveMaximum = each // so each acknowledgement makes the server send
	closeInTime(t, newSource(t, c))
	publish(t, publisher(t, url), c.Filters[0], 1, rounds*each)
	acknowledged := map[string]bool{}
	for range rounds {
		s := newSource(t, c)
		for _, d := range receive(t, s, each) {
			if acknowledged[brokersuite.ID(t, d)] {
				t.Fatalf("%s was acknowledged before Close, and is delivered again", brokersuite.ID(t, d))
			}
			acknowledged[brokersuite.ID(t, d)] = true
			ack(t, d)
		}
		closeInTime(t, s)
	}
}

// A storeThatRefusesToPark keeps no failed message, so that it stays with the broker.
type storeThatRefusesToPark struct{ *memtest.Store }

var errNotParked = errors.New("the message is not parked, as told")

func (storeThatRefusesToPark) Hold(context.Context, *yekbar.HeldMessage, yekbar.Version) (bool, error) {
	return false, errNotParked
}

func (storeThatRefusesToPark) ParkAll(context.Context, []*yekbar.HeldMessage, time.Duration) ([]yekbar.Claimed, error) {
	return nil, errNotParked
}

// A message whose handler panics is not acknowledged.
func TestPanicIsNotAcknowledged(t *testing.T) {
	t.Parallel()
	url := servers.Mosquitto(t)
	c := subscribe(t, url)
	source := newSource(t, c)
	publish(t, publisher(t, url), c.Filters[0], 1, 1)
	var panics atomic.Int64
	seen := make(chan struct{}, 100)
	consumer, err := yekbar.NewConsumer("inventory", storeThatRefusesToPark{memtest.New()}, func(context.Context, *memstore.Tx, *yekbar.Message) error {
		panics.Add(1)
		seen <- struct{}{}
		panic("as told")
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	w, err := worker.New(source, consumer, worker.Config{Backoff: yekbar.Backoff{Min: 10 * time.Millisecond, Max: 20 * time.Millisecond}, MaxAttempts: 1000, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(withTimeout(t))
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	for range 3 {
		<-seen
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	closeInTime(t, source)
	if n := w.Stats().Acked; n != 0 || panics.Load() < 3 {
		t.Errorf("%d acknowledged after %d panics", n, panics.Load())
	}
	again := newSource(t, c)
	d := receive(t, again, 1)[0]
	if brokersuite.ID(t, d) != "m-1" {
		t.Errorf("%q was delivered", brokersuite.ID(t, d))
	}
	ack(t, d)
}

// Messages that are published while the client is away wait in its session. So does
// the share of an absent member of a shared subscription.
func TestSessionOutlivesTheConnection(t *testing.T) {
	t.Parallel()
	url := servers.Mosquitto(t)
	c := subscribe(t, url)
	p := publisher(t, url)
	closeInTime(t, newSource(t, c))
	publish(t, p, c.Filters[0], 1, 5)
	s := newSource(t, c)
	ack(t, receive(t, s, 5)...)
	wantNoDelivery(t, s, 200*time.Millisecond)

	other := c
	other.ClientID += "-other"
	closeInTime(t, newSource(t, other))
	publish(t, p, c.Filters[0], 1, 10)
	here := receive(t, s, 5)
	ack(t, here...)
	wantNoDelivery(t, s, 300*time.Millisecond) // the rest is assigned to the absent member
	back := newSource(t, other)
	ack(t, receive(t, back, 5)...)
	wantNoDelivery(t, back, 200*time.Millisecond)
	closeInTime(t, back)
	if err := mqttbroker.RemoveSession(withTimeout(t), c.Connection, other.ClientID); err != nil {
		t.Fatal(err)
	}
	publish(t, p, c.Filters[0], 11, 14)
	ack(t, receive(t, s, 4)...) // nothing is assigned to the removed member
}

// An expired session holds no messages. A publisher learns that there is no
// subscription.
func TestSessionExpires(t *testing.T) {
	t.Parallel()
	url := servers.Mosquitto(t)
	c := subscribe(t, url)
	c.SessionExpiry = time.Second
	p := publisher(t, url)
	closeInTime(t, newSource(t, c))
	publish(t, p, c.Filters[0], 1, 1)
	gone := func() bool {
		err := p.Publish(withTimeout(t), []*yekbar.Message{{ID: "m-2", Topic: c.Filters[0]}})
		if err != nil && !errors.Is(err, broker.ErrUnroutable) {
			t.Fatal(err)
		}
		return err != nil
	}
	for end := time.Now().Add(waitLimit); !gone(); <-time.After(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the session does not expire")
		}
	}
	wantNoDelivery(t, newSource(t, c), 300*time.Millisecond)

	accepting, err := mqttbroker.NewPublisher(withTimeout(t), mqttbroker.PublisherConfig{Connection: connection(url), AcceptUnrouted: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := accepting.Publish(withTimeout(t), []*yekbar.Message{{ID: "m", Topic: servers.UniqueName("nowhere")}}); err != nil {
		t.Errorf("AcceptUnrouted: %v", err)
	}
	closeInTime(t, accepting)
}

// Two clients with one ID take the session from each other, because Mosquitto
// doesn't say why it closes a connection. The log must say so, and no message may
// be lost.
func TestOneClientIDTwice(t *testing.T) {
	t.Parallel()
	url := servers.Mosquitto(t)
	c := subscribe(t, url)
	var log brokersuite.Log
	c.Logger = log.Logger()
	first := newSource(t, c)
	publish(t, publisher(t, url), c.Filters[0], 1, 1)
	before := receive(t, first, 1)[0]

	// The first source takes the session back at once. If it does so several times before
	// the second one has subscribed, NewSource gives up with an outage. Both results are right.
	closeSecond := func() {}
	if second, err := mqttbroker.NewSource(withTimeout(t), c); err == nil {
		closeSecond = func() { closeInTime(t, second) }
		t.Cleanup(closeSecond)
	} else if !errors.Is(err, broker.ErrOutage) {
		t.Fatal(err)
	}

	wantLost(t, before)
	for end := time.Now().Add(waitLimit); !log.Has("does another client use the client ID"); <-time.After(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the log does not say that the client ID is used twice")
		}
	}
	closeSecond()
	d := receiveAfterOutage(t, first, 1)[0]
	if brokersuite.ID(t, d) != "m-1" {
		t.Errorf("%q was delivered", brokersuite.ID(t, d))
	}
}

// A killed Mosquitto loses everything that it has not saved, also sessions. The
// source must log that and continue with a new session.
func TestKilledServerForgets(t *testing.T) {
	t.Parallel()
	server := servers.StartMosquitto(t, servers.Options{})
	c := subscribe(t, server.URL())
	var log brokersuite.Log
	c.Logger = log.Logger()
	s, p := newSource(t, c), publisher(t, server.URL())
	publish(t, p, c.Filters[0], 1, 1)
	receive(t, s, 1)
	if err := errors.Join(server.Kill(), server.Restart()); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(waitLimit); ; <-time.After(50 * time.Millisecond) {
		err := p.Publish(withTimeout(t), []*yekbar.Message{{ID: "m-2", Topic: c.Filters[0]}})
		if err == nil {
			break
		}
		if time.Now().After(end) || !errors.Is(err, broker.ErrOutage) && !errors.Is(err, broker.ErrUnroutable) {
			t.Fatal(err)
		}
	}
	d := receiveAfterOutage(t, s, 1)[0]
	if brokersuite.ID(t, d) != "m-2" {
		t.Errorf("%q was delivered", brokersuite.ID(t, d))
	}
	ack(t, d)
	if !log.Has("has lost the session") {
		t.Error("the log does not say that the session is lost")
	}
}
