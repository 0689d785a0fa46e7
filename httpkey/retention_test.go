package httpkey_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

var _ worker.Runner = (*httpkey.Handler[*memstore.Tx])(nil)

// Run deletes a key after its retention, and not before.
func TestRunDeletesOldKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		h, err := httpkey.New("shop", memstore.New(), func(http.ResponseWriter, *http.Request, *memstore.Tx) error {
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

// endlessKeys has more expired keys than can be deleted.
type endlessKeys struct{ *memstore.Store }

func (endlessKeys) Prune(_ context.Context, _ string, limit int) (deleted int, more bool, err error) {
	<-time.After(time.Second)
	return limit, true, nil
}

func TestRunWarnsIfDeletingFallsBehind(t *testing.T) {
	t.Parallel()
	for runs, want := range map[time.Duration]bool{55 * time.Minute: false, 65 * time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			h, err := httpkey.New("shop", endlessKeys{memstore.New()}, func(http.ResponseWriter, *http.Request, *memstore.Tx) error { return nil },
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
