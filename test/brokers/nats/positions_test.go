package nats

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// countingConsumer counts in a memstore how often each message took effect.
func countingConsumer(t testing.TB, store *memtest.Store) *yekbar.Consumer[*memstore.Tx] {
	t.Helper()
	c, err := yekbar.NewConsumer("inventory", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		n := 0
		if v, ok := tx.Get(m.ID); ok {
			var err error
			if n, err = strconv.Atoi(string(v)); err != nil {
				return err
			}
		}
		return tx.Put(m.ID, []byte(strconv.Itoa(n+1)))
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// consumeAll runs a worker until the consumer has no unacknowledged or waiting messages.
func (s *subscription) consumeAll(t testing.TB, p worker.Processor, c worker.Config) {
	t.Helper()
	source := s.source(t)
	_, stop := startWorker(t, source, p, c)
	await.Success(t, func() error {
		if held, waiting := unacknowledged(t, s); held > 0 || waiting > 0 {
			return fmt.Errorf("%d are unacknowledged and %d wait", held, waiting)
		}
		return nil
	})
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}

func (s *subscription) positions(t testing.TB) map[string]string {
	t.Helper()
	source := s.source(t)
	defer func() { _ = source.Close(context.WithoutCancel(t.Context())) }()
	at, err := source.Positions(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return at
}

// TestNATSBrokerPositions has a stream with two subjects and a deleted message, and a
// consumer of one subject.
func TestNATSBrokerPositions(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.NATS(t), 30*time.Second)
	ctx := t.Context()
	name := s.subject + "-two"
	config := natsbroker.SourceConfig{Stream: name, Durable: "inventory", Subjects: []string{name + ".orders"}}
	if err := natsbroker.EnsureStream(ctx, s.js, jetstream.StreamConfig{Name: name, Subjects: []string{name + ".*"}, AllowDirect: true}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.js.DeleteStream(context.WithoutCancel(ctx), name) })
	if err := natsbroker.EnsureConsumer(ctx, s.js, config); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	p, err := natsbroker.NewPublisher(s.js, natsbroker.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 10 {
		for _, subject := range []string{"orders", "refunds"} {
			if err := p.Publish(ctx, []*yekbar.Message{{ID: fmt.Sprintf("%s-%d", subject, i+1), Topic: name + "." + subject}}); err != nil {
				t.Fatal(err)
			}
		}
	}
	stream, err := s.js.Stream(ctx, name)
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.DeleteMsg(ctx, 11); err != nil { // orders-6
		t.Fatal(err)
	}
	source, err := natsbroker.NewSource(ctx, s.js, config)
	if err != nil {
		t.Fatal(err)
	}
	if got := source.Capabilities().Subscription; got != "nats "+name+"/inventory" {
		t.Errorf("the subscription is %q", got)
	}
	got := 0
	for got < 8 {
		ds, err := source.Receive(ctx, 8-got)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range ds {
			if at := d.(broker.Stamped).ReceivedAt(); at.Before(began.Add(-time.Second)) || at.After(time.Now().Add(time.Second)) {
				t.Errorf("received at %v, between %v and now", at, began)
			}
			if err := d.Ack(ctx); err != nil {
				t.Fatal(err)
			}
			got++
		}
		brokersuite.CheckWatermark(t, source, ds[len(ds)-1])
	}
	at, err := source.Positions(ctx)
	if err != nil || at[name] != "18" { // orders-9 is at 17
		t.Errorf("positions are %v, %v", at, err)
	}
	list := func(from map[string]string, limit int) (ids []string) {
		for m, err := range source.Acknowledged(ctx, from, limit) {
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, m.ID)
		}
		return ids
	}
	for _, test := range []struct {
		from  string
		limit int
		want  string
	}{
		{"", 100, "[orders-9 orders-8 orders-7 orders-5 orders-4 orders-3 orders-2 orders-1]"},
		{"", 2, "[orders-9 orders-8]"},
		{"13", 100, "[orders-9 orders-8 orders-7]"},
		{"18", 100, "[]"},
		{"999", 100, "[]"},
	} {
		from := map[string]string{name: test.from}
		if test.from == "" {
			from = nil
		}
		if got := fmt.Sprint(list(from, test.limit)); got != test.want {
			t.Errorf("from %q, at most %d: %s, want %s", test.from, test.limit, got, test.want)
		}
	}
	if err := source.Close(ctx); err != nil {
		t.Fatal(err)
	}
	if err := source.Rewind(ctx, map[string]string{name: "15"}); err != nil {
		t.Fatal(err)
	}
	again, err := natsbroker.NewSource(ctx, s.js, config)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = again.Close(context.WithoutCancel(ctx)) }()
	ds, err := again.Receive(ctx, 1)
	if err != nil {
		t.Fatal(err)
	}
	if m, err := ds[0].Message(); err != nil || m.ID != "orders-8" {
		t.Errorf("after the rewind, the first message is %v, %v", m, err)
	}
	for _, bad := range []map[string]string{{}, {name: "yesterday"}} {
		if err := again.Rewind(ctx, bad); err == nil {
			t.Errorf("Rewind to %v succeeded", bad)
		}
	}
}

func TestNATSBrokerDoesNotRewindWhatIsDeleted(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.NATS(t), 30*time.Second)
	name := s.subject + "-queue"
	if err := natsbroker.EnsureStream(t.Context(), s.js, jetstream.StreamConfig{Name: name, Subjects: []string{name}, Retention: jetstream.WorkQueuePolicy}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.js.DeleteStream(context.WithoutCancel(t.Context()), name) })
	s.config.Stream = name
	if err := natsbroker.EnsureConsumer(t.Context(), s.js, s.config); err != nil {
		t.Fatal(err)
	}
	source := s.source(t)
	defer func() { _ = source.Close(context.WithoutCancel(t.Context())) }()
	if err := source.Rewind(t.Context(), map[string]string{name: "1"}); err == nil {
		t.Error("a work queue was rewound")
	}
	if at, err := source.Positions(t.Context()); err != nil || at[name] != "1" {
		t.Errorf("the refused Rewind changed the consumer: %v, %v", at, err)
	}
}

// TestNATSBrokerIsAheadOfARestoredDatabase restores a database to a moment before the
// broker's position. The worker must refuse to start. After a rewind, each message must have
// taken effect once.
func TestNATSBrokerIsAheadOfARestoredDatabase(t *testing.T) {
	t.Parallel()
	url := servers.NATS(t)
	s, other := newSubscription(t, url, 30*time.Second), newSubscription(t, url, 30*time.Second)
	s.publish(t, 100)
	other.publish(t, 100)
	store, backup := memtest.New(), memtest.New()
	s.consumeAll(t, countingConsumer(t, store), worker.Config{})
	other.consumeAll(t, countingConsumer(t, backup), worker.Config{})
	saved, err := store.Positions(t.Context(), "inventory")
	if err != nil || !maps.Equal(saved, s.positions(t)) || saved[s.subject] != "101" {
		t.Fatalf("saved are %v, %v", saved, err)
	}
	// The backup has the state that the database has here. Only its subscription was
	// another one.
	by := yekbar.Actor{Name: "test", Reason: "the streams have the same messages"}
	if err := backup.ConfirmSubscription(t.Context(), "inventory", "nats "+s.subject+"/inventory", by); err != nil {
		t.Fatal(err)
	}
	if err := backup.SavePositions(t.Context(), "inventory", saved); err != nil {
		t.Fatal(err)
	}
	p, err := natsbroker.NewPublisher(s.js, natsbroker.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	for i := 101; i <= 150; i++ {
		if err := p.Publish(t.Context(), []*yekbar.Message{{ID: fmt.Sprintf("m-%d", i), Topic: s.subject}}); err != nil {
			t.Fatal(err)
		}
	}
	s.consumeAll(t, countingConsumer(t, store), worker.Config{})

	w, err := worker.New(s.source(t), countingConsumer(t, backup), worker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Run(t.Context()); !errors.Is(err, yekbar.ErrBehindBroker) {
		t.Fatalf("Run returned %v", err)
	}
	source := s.source(t)
	if err := source.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := source.Rewind(t.Context(), saved); err != nil {
		t.Fatal(err)
	}
	s.consumeAll(t, countingConsumer(t, backup), worker.Config{})
	for i := 1; i <= 150; i++ {
		if v, _ := backup.Get(fmt.Sprintf("m-%d", i)); string(v) != "1" {
			t.Errorf("m-%d took effect %q times", i, v)
		}
	}
}
