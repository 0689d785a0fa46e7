package nats

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func startWorker(t testing.TB, s broker.Source, p worker.Processor, c worker.Config) (w *worker.Worker, stop func() error) {
	t.Helper()
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	w, err := worker.New(s, p, c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	t.Cleanup(func() { _ = stop() })
	return w, stop
}

// TestSlowHandlers has handlers that take three times the lease, and more messages held than
// handled at once.
func TestSlowHandlers(t *testing.T) {
	s := newSubscription(t, servers.NATS(t), time.Second)
	s.publish(t, 8)
	processor := newCountingProcessor()
	processor.delay = 3 * time.Second
	w, stop := startWorker(t, s.source(t), processor, worker.Config{Concurrency: 4, Prefetch: 8})
	processor.waitApplied(t, 8, time.Minute)
	if err := stop(); err != nil {
		t.Error(err)
	}
	if _, n := processor.counts(); n != 8 {
		t.Errorf("8 messages were processed %d times", n)
	}
	if st := w.Stats(); st.Received != 8 || st.Acked != 8 || st.Lost != 0 {
		t.Errorf("stats are %+v", st)
	}
	if held, waiting := unacknowledged(t, s); held != 0 || waiting != 0 {
		t.Errorf("%d are held and %d wait at the server", held, waiting)
	}
}

// TestNATSBrokerHoldsNoMoreThanPrefetch has many more messages waiting than the worker may
// hold. The server counts those that it holds.
func TestNATSBrokerHoldsNoMoreThanPrefetch(t *testing.T) {
	s := newSubscription(t, servers.NATS(t), 30*time.Second)
	s.publish(t, 20_000)
	processor := newCountingProcessor()
	release := make(chan struct{})
	blocked := &blockingProcessor{countingProcessor: processor, release: release}
	w, stop := startWorker(t, s.source(t), blocked, worker.Config{Concurrency: 4, Prefetch: 12})
	for range 4 {
		blocked.waitStarted(t)
	}
	held, waiting := unacknowledged(t, s)
	if n := w.Stats().Held; held > 12 || n > 12 || waiting < 20_000-12 {
		t.Errorf("%d are held, of them %d by the worker, and %d wait, want at most 12 held", held, n, waiting)
	}
	close(release)
	processor.waitApplied(t, 20_000, 2*time.Minute)
	if err := stop(); err != nil {
		t.Error(err)
	}
	if st := w.Stats(); st.Received != 20_000 || st.Acked != 20_000 {
		t.Errorf("stats are %+v", st)
	}
}

// TestNATSBrokerLimitIsNotUsedUp has a server that delivers a message three times at most.
func TestNATSBrokerLimitIsNotUsedUp(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.NATS(t), 2*time.Second)
	s.config.Durable, s.config.MaxDeliver = "limited", 3
	if err := natsbroker.EnsureConsumer(t.Context(), s.js, s.config); err != nil {
		t.Fatal(err)
	}
	b := &inFlightProcessor{countingProcessor: newCountingProcessor()}
	_, stop := startWorker(t, s.source(t), b, worker.Config{MaxAttempts: 2})
	s.publish(t, 1)
	b.waitApplied(t, 1, 20*time.Second)
	if err := stop(); err != nil {
		t.Error(err)
	}
}

func TestDeletedConsumerEndsTheWorker(t *testing.T) {
	s := newSubscription(t, servers.NATS(t), servers.LongLease)
	w, err := worker.New(s.source(t), newCountingProcessor(), worker.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- w.Run(t.Context()) }()
	if err := s.js.DeleteConsumer(t.Context(), s.config.Stream, s.config.Durable); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if err == nil || errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), "inventory") {
			t.Errorf("Run returned %v", err)
		}
	case <-time.After(time.Minute):
		t.Error("the worker still runs, although its consumer was deleted")
	}
}

func TestNewSourceRefusesUnsuitableConsumers(t *testing.T) {
	url := servers.NATS(t)
	s := newSubscription(t, url, servers.LongLease)
	missing := s.config
	missing.Stream = servers.UniqueName("none")
	if _, err := natsbroker.NewSource(t.Context(), s.js, missing); err == nil || !strings.Contains(err.Error(), "EnsureStream") {
		t.Errorf("a missing stream: %v", err)
	}
	missing = s.config
	missing.Durable = "none"
	if _, err := natsbroker.NewSource(t.Context(), s.js, missing); err == nil || !strings.Contains(err.Error(), "EnsureConsumer") {
		t.Errorf("a missing consumer: %v", err)
	}
	for _, c := range []jetstream.ConsumerConfig{
		{Durable: "all", AckPolicy: jetstream.AckAllPolicy},
		{Durable: "backoff", AckPolicy: jetstream.AckExplicitPolicy, MaxDeliver: 9, BackOff: []time.Duration{time.Second, time.Minute}},
	} {
		if _, err := s.js.CreateConsumer(t.Context(), s.subject, c); err != nil {
			t.Fatal(err)
		}
		unfit := s.config
		unfit.Durable = c.Durable
		if _, err := natsbroker.NewSource(t.Context(), s.js, unfit); err == nil || !strings.Contains(err.Error(), c.Durable) {
			t.Errorf("consumer %q: %v", c.Durable, err)
		}
	}
	if err := natsbroker.EnsureStream(t.Context(), s.js, jetstream.StreamConfig{Name: s.subject, Subjects: []string{"other." + s.subject}}); err == nil {
		t.Error("EnsureStream accepted an existing stream without the subject")
	}
	wide := servers.UniqueName("wide")
	if err := natsbroker.EnsureStream(t.Context(), s.js, jetstream.StreamConfig{Name: wide, Subjects: []string{wide + ".>"}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.js.DeleteStream(context.Background(), wide) })
	c := natsbroker.SourceConfig{Stream: wide, Durable: "inventory", MaxDeliver: 5}
	if err := natsbroker.EnsureConsumer(t.Context(), s.js, c); err != nil {
		t.Fatal(err)
	}
	source, err := natsbroker.NewSource(t.Context(), s.js, c)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := source.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	if caps := source.Capabilities(); !caps.ManyTopics || caps.MaxAttempts != 5 || caps.Lease != 30*time.Second {
		t.Errorf("capabilities are %+v", caps)
	}
}

// Three different messages have one ID, and each is published twice.
func TestNATSDropsOnlyTrueRepeats(t *testing.T) {
	s := newSubscription(t, servers.NATS(t), servers.LongLease)
	p, err := natsbroker.NewPublisher(s.js, natsbroker.PublisherConfig{Stream: s.subject})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := p.Publish(t.Context(), []*yekbar.Message{
			{ID: "r-1", Topic: s.subject, Type: "placed", Payload: []byte("tea")},
			{ID: "r-1", Topic: s.subject, Type: "placed", Payload: []byte("milk")},
			{ID: "r-1", Topic: s.subject, Type: "cancelled", Payload: []byte("tea")},
		}); err != nil {
			t.Fatal(err)
		}
	}

	stream, err := s.js.Stream(t.Context(), s.config.Stream)
	if err != nil {
		t.Fatal(err)
	}
	if stored := stream.CachedInfo().State.Msgs; stored != 3 {
		t.Errorf("%d messages are stored, want 3", stored)
	}
}

// TestRepeatedPublish publishes repeats: the server drops them by default, and stores them
// with AcceptRepeats.
func TestRepeatedPublish(t *testing.T) {
	s := newSubscription(t, servers.NATS(t), servers.LongLease)
	for _, accept := range []bool{false, true} {
		p, err := natsbroker.NewPublisher(s.js, natsbroker.PublisherConfig{AcceptRepeats: accept, Stream: s.subject})
		if err != nil {
			t.Fatal(err)
		}
		m := &yekbar.Message{ID: fmt.Sprintf("m-%v", accept), Topic: s.subject, Payload: bytes.Repeat([]byte("x"), 10)}
		for range 3 {
			if err := p.Publish(t.Context(), []*yekbar.Message{m}); err != nil {
				t.Fatal(err)
			}
		}
	}
	stream, err := s.js.Stream(t.Context(), s.config.Stream) // a consumer counts a message only after its confirmation
	if err != nil {
		t.Fatal(err)
	}
	if stored := stream.CachedInfo().State.Msgs; stored != 1+3 {
		t.Errorf("%d messages are stored, want 1 and 3", stored)
	}
}
