package redis_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A countingHandler counts what its handlers did, for all workers together.
type countingHandler struct {
	store   *memtest.Store
	started atomic.Int64
	applied atomic.Int64
	delay   time.Duration
	effect  func(*yekbar.Message) // may be nil
}

func (s *countingHandler) worker(t testing.TB, source broker.Source, c worker.Config) (w *worker.Worker, stop func() error) {
	t.Helper()
	consumer, err := yekbar.NewConsumer("inventory", s.store, func(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
		s.started.Add(1)
		select {
		case <-time.After(s.delay):
			if s.effect != nil {
				s.effect(m)
			}
			s.applied.Add(1)
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}, yekbar.Config{Retention: yekbar.KeepForever})
	if err != nil {
		t.Fatal(err)
	}
	c.Logger = slog.New(slog.DiscardHandler)
	if w, err = worker.New(source, consumer, c); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	return w, func() error {
		cancel()
		return <-ended
	}
}

// TestRedisTwoSlowWorkers has handlers that take three leases, and more messages held than
// handled at once. No worker may get a message of the other.
func TestRedisTwoSlowWorkers(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := newSubscription(t, servers.Redis(t), lease)
	s.publish(t, 8)
	handler := &countingHandler{store: memtest.New(), delay: 3 * lease}
	var stops []func() error
	var ws []*worker.Worker
	for range 2 {
		w, stop := handler.worker(t, s.source(t), worker.Config{Concurrency: 2, Prefetch: 4})
		ws, stops = append(ws, w), append(stops, stop)
	}
	await.True(t, waitTimeout, "all effects", func() bool { return handler.applied.Load() == 8 })
	await.True(t, waitTimeout, "all acknowledgements", func() bool { return s.pendingEntries(t) == 0 })
	for i, stop := range stops {
		if err := stop(); err != nil {
			t.Error(err)
		}
		if st := ws[i].Stats(); st.Lost != 0 {
			t.Errorf("worker %d lost deliveries: %+v", i, st)
		}
	}
	if n := handler.started.Load(); n != 8 {
		t.Errorf("%d handlers were started, want 8", n)
	}
}

// TestRedisWorkerSetsTrimmedAside has a worker receive trimmed entries. It must store each
// as dead, and the pending list must become empty.
func TestRedisWorkerSetsTrimmedAside(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.Redis(t), lease)
	s.config.Logger = slog.New(slog.DiscardHandler)
	s.publish(t, 3)
	s.readAsKilled(t, 3)
	if err := s.client.XTrimMaxLen(t.Context(), s.config.Stream, 0).Err(); err != nil {
		t.Fatal(err)
	}
	handler := &countingHandler{store: memtest.New()}
	source := s.source(t)
	w, stop := handler.worker(t, source, worker.Config{})
	await.True(t, waitTimeout, "an empty pending list", func() bool { return s.pendingEntries(t) == 0 })
	if err := stop(); err != nil {
		t.Error(err)
	}
	n := 0
	for h, err := range handler.store.Held(t.Context(), yekbar.HeldFilter{Consumer: "inventory"}) {
		if err != nil {
			t.Fatal(err)
		}
		n++
		t.Logf("%s %s: %+v", h.MessageID, h.Reason, h.Errors)
	}
	if n != 3 || source.Trimmed() != 3 || handler.started.Load() != 0 {
		t.Errorf("%d messages are dead, %d counted, %d handled, want 3, 3, 0: %+v", n, source.Trimmed(), handler.started.Load(), w.Stats())
	}
}

// TestRedisRestarts kills the server twenty times while messages are handled. No message
// may be lost or take effect twice, and no connection or consumer may be left behind.
func TestRedisRestarts(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{})
	s := newSubscription(t, server.URL()+"?client_name=test", lease)
	url := fmt.Sprintf("%s/%s/%s?lease=%v", server.URL(), s.config.Stream, s.config.Group, lease)
	p, err := redisbroker.OpenPublisher(t.Context(), server.URL())
	if err != nil {
		t.Fatal(err)
	}
	handler := &countingHandler{store: memtest.New(), delay: 5 * time.Millisecond}
	source, err := redisbroker.OpenSource(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	w, stop := handler.worker(t, source, worker.Config{})
	const rounds, each = 20, 50
	for round := range rounds {
		publishOverOutages(t, p, s.messages(round, each))
		await.True(t, waitTimeout, "an effect of this round", func() bool { return handler.applied.Load() > int64(round*each) })
		if err := errors.Join(server.Kill(), server.Restart()); err != nil {
			t.Fatal(err)
		}
	}
	await.True(t, waitTimeout, "all effects", func() bool { return handler.applied.Load() >= rounds*each })
	await.True(t, waitTimeout, "all acknowledgements", func() bool { return s.pendingEntries(t) == 0 })
	if n := handler.applied.Load(); n != rounds*each {
		t.Errorf("%d effects, want %d", n, rounds*each)
	}
	t.Logf("%+v", w.Stats())
	err = errors.Join(stop(), source.Close(t.Context()), p.Close(t.Context()))
	if err != nil {
		t.Error(err)
	}
	await.True(t, waitTimeout, "the end of all other connections", func() bool {
		list, err := s.client.ClientList(t.Context()).Result()
		return err == nil && !strings.Contains(list, " name= ")
	})
	if p := s.pendingByConsumer(t); len(p) > 1 { // one consumer owns entries that were given back
		t.Errorf("consumers are left: %v", p)
	}
}

// TestRedisCloseEndsGoroutines opens and closes sources and publishers by URL.
func TestRedisCloseEndsGoroutines(t *testing.T) { // not parallel, because it counts goroutines
	s := newSubscription(t, servers.Redis(t), servers.LongLease)
	url := fmt.Sprintf("%s/%s/%s?lease=30s", servers.Redis(t), s.config.Stream, s.config.Group)
	use := func() {
		source, err := redisbroker.OpenSource(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		p, err := redisbroker.OpenPublisher(t.Context(), url[:len(url)-len("?lease=30s")])
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Publish(t.Context(), []*yekbar.Message{{ID: "m", Topic: s.config.Stream}}); err != nil {
			t.Fatal(err)
		}
		if err := brokersuite.Receive(t, source, 1)[0].Nack(t.Context(), time.Minute); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(p.Close(t.Context()), source.Close(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	use()
	before := runtime.NumGoroutine()
	for range 3 {
		use()
	}
	await.True(t, waitTimeout, "the end of the goroutines", func() bool { return runtime.NumGoroutine() <= before })
}

// publishOverOutages publishes messages, and tries again after outages.
func publishOverOutages(t testing.TB, p broker.Publisher, ms []*yekbar.Message) {
	t.Helper()
	await.True(t, waitTimeout, "all confirmations", func() bool {
		err := p.Publish(t.Context(), ms)
		if err == nil {
			return true
		}
		if !errors.Is(err, broker.ErrOutage) {
			t.Fatal(err)
		}
		if part, ok := errors.AsType[*broker.PublishError](err); ok {
			var rest []*yekbar.Message
			for i, m := range ms {
				if _, failed := part.Failed[i]; failed {
					rest = append(rest, m)
				}
			}
			ms = rest
		}
		return false
	})
}
