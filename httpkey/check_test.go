package httpkey_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A hesitantStore's first check takes as long as first, and each later one 200 ms.
type hesitantStore struct {
	*memtest.Store
	first  time.Duration
	checks atomic.Int32
}

func (s *hesitantStore) Check(ctx context.Context) error {
	if s.checks.Add(1) == 1 {
		wait.For(ctx, s.first)
	} else {
		wait.For(ctx, 200*time.Millisecond)
	}
	return ctx.Err()
}

// For 20 s, 20 clients a second send a request. Each gives up after a second.
func TestFirstRequestsRecoverFromASlowCheck(t *testing.T) {
	for name, c := range map[string]struct {
		first          time.Duration
		checkBefore    bool
		served, checks int32
	}{
		"the database hesitates": {first: 3 * time.Second, served: 359, checks: 1},
		"the connection is lost": {first: time.Hour, served: 115, checks: 2},
		"checked before":         {first: 3 * time.Second, checkBefore: true, served: 400, checks: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := &hesitantStore{Store: memtest.New(), first: c.first}
				h, err := httpkey.New("orders", store, func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
					w.WriteHeader(http.StatusCreated)
					return nil
				}, httpkey.Config{Caller: func(*http.Request) string { return "ann" }, NoMinutes: true, Logger: slog.New(slog.DiscardHandler)})
				if err == nil && c.checkBefore {
					err = h.Check(t.Context())
				}
				if err != nil {
					t.Fatal(err)
				}
				if served := impatientClients(t.Context(), h); served < c.served || store.checks.Load() != c.checks {
					t.Errorf("%d served after %d checks, want %d after %d", served, store.checks.Load(), c.served, c.checks)
				}
			})
		})
	}
}

func impatientClients(ctx context.Context, h http.Handler) int32 {
	var served atomic.Int32
	var clients sync.WaitGroup
	for i := range 400 {
		clients.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/orders", http.NoBody)
			r.Header.Set("Idempotency-Key", "order-"+strconv.Itoa(i))
			h.ServeHTTP(w, r)
			if w.Code == http.StatusCreated {
				served.Add(1)
			}
		})
		time.Sleep(50 * time.Millisecond) //nolint:forbidigo // the clock is testing/synctest's
	}
	clients.Wait()
	return served.Load()
}
