package httpkey_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/memstore"
)

const (
	connections = 4
	txTime      = 50 * time.Millisecond
	bestRate    = connections * int(time.Second/txTime)
)

// A pooledStore has few connections, and gives them out in the order of the calls, as pgx does.
type pooledStore struct {
	*memtest.Store
	inUse chan struct{}
}

func (s *pooledStore) Pool() (any, int) { return s, cap(s.inUse) }

func (s *pooledStore) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	select {
	case s.inUse <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", &yekbar.BusyError{Connections: cap(s.inUse)}, ctx.Err())
	}

	claimed, err := s.Store.Attempt(ctx, claims, fn)
	if ctx.Err() == nil {
		<-s.inUse
	} else { // a cancelled statement costs its connection
		time.AfterFunc(2*txTime, func() { <-s.inUse })
	}
	return claimed, err
}

// A busyShop has routes over one pool, in virtual time.
type busyShop struct {
	store  *pooledStore
	routes []http.Handler
	log    strings.Builder // read it only after the requests

	clients                  sync.WaitGroup
	sent, open               atomic.Int64
	created, refused, others atomic.Int64 // answers
}

// newBusyShop returns a shop whose function takes txTime, or a minute for the key "slow".
func newBusyShop(t *testing.T, routes int) *busyShop {
	s := &busyShop{store: &pooledStore{Store: memtest.New(), inUse: make(chan struct{}, connections)}}
	serve := func(w http.ResponseWriter, r *http.Request, _ *memstore.Tx) error {
		if r.Header.Get("Idempotency-Key") == "slow" {
			wait.For(r.Context(), time.Minute)
		}
		wait.For(r.Context(), txTime)
		w.WriteHeader(http.StatusCreated)
		return r.Context().Err()
	}

	c := httpkey.Config{Caller: httpkey.Anyone, NoMinutes: true, Logger: slog.New(slog.NewTextHandler(&s.log, nil))}
	for i := range routes {
		s.routes = append(s.routes, must.Get(httpkey.New(fmt.Sprint("route", i), s.store, serve, c)))
	}
	t.Cleanup(func() {
		s.clients.Wait()
		<-time.After(time.Second) // for the lost connections
	})
	return s
}

// post sends a request, and returns the status. An empty key stands for a new one.
func (s *busyShop) post(key string, patience time.Duration, body io.Reader) int {
	s.open.Add(1)
	defer s.open.Add(-1)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()

	n := int(s.sent.Add(1))
	if key == "" {
		key = fmt.Sprint(n)
	}
	r := must.Get(http.NewRequestWithContext(ctx, http.MethodPost, "/", body))
	r.Header.Set("Idempotency-Key", key)
	w := httptest.NewRecorder()
	s.routes[n%len(s.routes)].ServeHTTP(w, r)

	switch {
	case w.Code == http.StatusCreated:
		s.created.Add(1)
	case w.Code == http.StatusServiceUnavailable && w.Header().Get("Retry-After") != "":
		s.refused.Add(1)
	default:
		s.others.Add(1)
	}
	return w.Code
}

// offer sends twice the best rate for some seconds, and returns the rate of the successes.
func (s *busyShop) offer(seconds int, patience time.Duration) int {
	before := s.created.Load()
	for range seconds * 2 * bestRate {
		s.clients.Go(func() { s.post("", patience, nil) })
		<-time.After(time.Second / time.Duration(2*bestRate))
	}
	return int(s.created.Load()-before) / seconds
}

func TestTwiceTheBestRate(t *testing.T) {
	for _, routes := range []int{1, 30} {
		for _, patience := range []time.Duration{300 * time.Millisecond, time.Second, 5 * time.Second, time.Hour} {
			synctest.Test(t, func(t *testing.T) {
				s := newBusyShop(t, routes)
				s.offer(10, patience)
				if rate := s.offer(15, patience); rate < bestRate*9/10 {
					t.Errorf("%d routes, clients wait %v: %d requests a second succeed, of %d possible", routes, patience, rate, bestRate)
				}

				s.clients.Wait()
				if got := s.post("", 4*txTime, nil); got != http.StatusCreated || s.others.Load() > 0 {
					t.Errorf("after the load, the answer is %d; %d answers were neither 201 nor 503", got, s.others.Load())
				}
			})
		}
	}
}

// These clients can wait for their turns, so an impatient one among them must not make them fail.
func TestALongLineIsServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBusyShop(t, 1)
		for range 3 * bestRate { // each request waits 3 s
			s.clients.Go(func() {
				for range 6 {
					s.post("", time.Hour, nil)
				}
			})
		}

		<-time.After(time.Second + txTime/2)
		s.post("slow", 4*time.Second, nil)
		s.clients.Wait()
		if failed := s.sent.Load() - s.created.Load(); failed != 1 {
			t.Errorf("%d requests have failed, want only the impatient one", failed)
		}
	})
}

func TestWaitingRequestsHaveALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBusyShop(t, 1)
		for range 2500 {
			s.clients.Go(func() { s.post("", time.Hour, nil) })
		}
		synctest.Wait()
		if open := s.open.Load(); open != 2000+connections || s.refused.Load() != 2500-open {
			t.Errorf("%d requests are open, and %d are refused", open, s.refused.Load())
		}

		s.clients.Wait()
		if lines := strings.Count(s.log.String(), "\n"); lines == 0 || lines > 2 {
			t.Errorf("the log has %d lines, want one every 10 s", lines)
		}
	})
}

func TestAllBodiesTogetherHaveALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBusyShop(t, 1)
		body := make([]byte, 1<<20)
		for range 70 {
			s.clients.Go(func() { s.post("", time.Hour, bytes.NewReader(body)) })
			synctest.Wait()
		}
		s.clients.Wait()
		s.post("", time.Hour, bytes.NewReader(body))

		if s.created.Load() != 65 || s.refused.Load() != 6 {
			t.Errorf("%d requests succeed and %d are refused, want 64 at once and one later", s.created.Load(), s.refused.Load())
		}
	})
}

// A relay or a worker may need a connection for each of its steps.
func TestOthersDontWaitBehindAllRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBusyShop(t, 30)
		s.offer(5, time.Hour)

		began := time.Now()
		s.store.inUse <- struct{}{}
		<-s.store.inUse
		if waited := time.Since(began); waited > txTime {
			t.Errorf("another user of the pool has waited %v for a connection", waited)
		}
	})
}

func TestRepeatsOfARunningRequestTakeNoTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBusyShop(t, 1)
		for range 3 * connections {
			s.clients.Go(func() { s.post("slow", time.Hour, nil) })
		}
		synctest.Wait()

		if got := s.post("", 2*txTime, nil); got != http.StatusCreated {
			t.Errorf("another request is answered %d", got)
		}
	})
}

// An unlimitedStore reports a pool, but never runs out of connections. A pool of database/sql gets
// the connection of a cancelled transaction back, even if its function is stuck.
type unlimitedStore struct{ *memtest.Store }

func (s *unlimitedStore) Pool() (any, int) { return s, 1 }

func TestAStuckFunctionLosesItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		serve := func(w http.ResponseWriter, r *http.Request, _ *memstore.Tx) error {
			if r.Header.Get("Idempotency-Key") == "stuck" {
				<-time.After(time.Hour)
			}
			w.WriteHeader(http.StatusCreated)
			return nil
		}
		c := httpkey.Config{Caller: httpkey.Anyone, Logger: slog.New(slog.DiscardHandler)}
		s := &busyShop{routes: []http.Handler{must.Get(httpkey.New("shop", &unlimitedStore{memtest.New()}, serve, c))}}
		defer s.clients.Wait()

		s.clients.Go(func() { s.post("stuck", time.Hour, nil) })
		<-time.After(time.Minute)
		if got := s.post("", time.Second, nil); got != http.StatusCreated {
			t.Errorf("the next request is answered %d", got)
		}
	})
}
