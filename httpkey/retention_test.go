package httpkey_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

var _ worker.Runner = (*httpkey.Handler[*memstore.Tx])(nil)

// Run deletes a key after its retention, and not before.
func TestRunDeletesOldKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		h, err := httpkey.New("shop", memtest.New(), func(http.ResponseWriter, *http.Request, *memstore.Tx) error {
			calls++
			return nil
		}, httpkey.Config{Caller: httpkey.Anyone})
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- h.Run(ctx) }()
		for _, step := range []struct {
			pause time.Duration
			calls int
		}{{23*time.Hour + 55*time.Minute, 1}, {time.Hour, 1}, {0, 2}} {
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/orders", nil)
			r.Header.Set("Idempotency-Key", "k")
			h.ServeHTTP(httptest.NewRecorder(), r)
			if calls != step.calls {
				t.Errorf("the function was called %d times, want %d", calls, step.calls)
			}
			<-time.After(step.pause)
		}
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// A consumer of another service has the handler's name, and starts later.
func TestRunKeepsTheClaimsOfAConsumerWithItsName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := memtest.New()
		h := must.Get(httpkey.New("shop", store, func(http.ResponseWriter, *http.Request, *memstore.Tx) error { return nil },
			httpkey.Config{Caller: httpkey.Anyone, Retention: time.Hour, NoMinutes: true}))
		go func() { _ = h.Run(t.Context()) }() // it fails only with a store that can't prune
		<-time.After(time.Hour)

		consumer := must.Get(yekbar.NewConsumer("shop", store, func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil },
			yekbar.Config{Retention: 5 * time.Hour}))
		source := membroker.New(membroker.Config{}).Source("orders")
		w := must.Get(worker.New(source, consumer, worker.Config{AllowShortRetention: "a test", Logger: slog.New(slog.DiscardHandler)}))
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		must.Succeed(t, w.Run(ctx))

		m := &yekbar.Message{ID: "m-1"}
		must.Get(consumer.Process(t.Context(), m))
		for _, step := range []struct {
			pause time.Duration
			want  yekbar.Outcome
		}{{4 * time.Hour, yekbar.Duplicate}, {2 * time.Hour, yekbar.Applied}} {
			<-time.After(step.pause)
			if got := must.Get(consumer.Process(t.Context(), m)).Outcome; got != step.want {
				t.Errorf("after another %v, a copy is %v, want %v", step.pause, got, step.want)
			}
		}
	})
}

// endlessKeys has more expired keys than can be deleted.
type endlessKeys struct{ *memtest.Store }

func (endlessKeys) Prune(_ context.Context, _ string, limit int) (deleted int, more bool, err error) {
	<-time.After(time.Second)
	return limit, true, nil
}

func TestRunWarnsIfDeletingFallsBehind(t *testing.T) {
	t.Parallel()
	for runs, want := range map[time.Duration]bool{55 * time.Minute: false, 65 * time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			h, err := httpkey.New("shop", endlessKeys{memtest.New()}, func(http.ResponseWriter, *http.Request, *memstore.Tx) error { return nil },
				httpkey.Config{Caller: httpkey.Anyone, Logger: slog.New(slog.NewTextHandler(&log, nil))})
			if err != nil {
				t.Fatal(err)
			}
			ctx, stop := context.WithTimeout(t.Context(), runs)
			defer stop()
			if err := h.Run(ctx); err != nil || strings.Contains(log.String(), "doesn't keep up") != want {
				t.Errorf("after %v Run returned %v and has logged %q; want a warning: %t", runs, err, log.String(), want)
			}
		})
	}
}

// countedKeys counts the calls of Prune for the keys.
type countedKeys struct {
	*memtest.Store
	calls atomic.Int64
}

func (s *countedKeys) Prune(ctx context.Context, consumer string, limit int) (deleted int, more bool, err error) {
	if !strings.HasSuffix(consumer, "/used-keys") {
		s.calls.Add(1)
	}
	return s.Store.Prune(ctx, consumer, limit)
}

// Whenever a key expires, it gets its stored answer until then, and is gone after one rest.
func TestRunRestsBetweenPasses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &countedKeys{Store: memtest.New()}
		var applied []time.Time
		h, err := httpkey.New("shop", store, func(http.ResponseWriter, *http.Request, *memstore.Tx) error {
			applied = append(applied, time.Now())
			return nil
		}, httpkey.Config{Caller: httpkey.Anyone, Retention: 5 * time.Hour, NoMinutes: true})
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = h.Run(t.Context()) }() // it fails only with a store that can't prune

		<-time.After(6*time.Hour + time.Second)
		store.calls.Store(0)
		for range 11 * 60 {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders", nil)
			r.Header.Set("Idempotency-Key", "k")
			h.ServeHTTP(httptest.NewRecorder(), r)
			<-time.After(time.Minute)
		}

		if n := store.calls.Load(); n != 66 || len(applied) != 3 {
			t.Errorf("in 11 hours there were %d passes, and the request took effect %d times; want 66 and 3", n, len(applied))
		}
		for i := 1; i < len(applied); i++ {
			if extra := applied[i].Sub(applied[i-1]) - 5*time.Hour; extra < 0 || extra > 12*time.Minute {
				t.Errorf("the key stayed %v longer than its retention, want 0 to 12 minutes", extra)
			}
		}
	})
}
