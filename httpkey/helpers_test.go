package httpkey_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A memFunc is a HandlerFunc over memstore.
type memFunc = httpkey.HandlerFunc[*memstore.Tx]

// userOf is the Config.Caller of the tests.
func userOf(r *http.Request) string { return r.Header.Get("User") }

// A shop is a server with two routes, whose function a test can replace.
type shop struct {
	*testing.T
	store  *memtest.Store
	server *httptest.Server
	serve  memFunc
	calls  atomic.Int32
	log    strings.Builder // read it only after the requests
}

// newShop starts a shop whose function stores the request's body under the name
// "order" and the number of the call, and answers 201.
func newShop(t *testing.T, c httpkey.Config) *shop {
	t.Helper()
	s := &shop{T: t, store: memtest.New(), serve: func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
		w.WriteHeader(http.StatusCreated)
		return nil
	}}
	if c.Caller == nil {
		c.Caller = userOf
	}
	c.Logger = slog.New(slog.NewTextHandler(&s.log, nil))
	h, err := httpkey.New("shop", s.store, func(w http.ResponseWriter, r *http.Request, tx *memstore.Tx) error {
		n := s.calls.Add(1)
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return err
		}
		if err := tx.Put(fmt.Sprint("order ", n), body); err != nil {
			return err
		}
		return s.serve(w, r, tx)
	}, c)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/orders", h)
	mux.Handle("/orders/{id}/cancel", h)
	s.server = httptest.NewUnstartedServer(mux)
	s.server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	s.server.Start()
	t.Cleanup(s.server.Close)
	return s
}

// stored reports whether the n-th call of the function was committed.
func (s *shop) stored(n int) bool {
	_, ok := s.store.Get(fmt.Sprint("order ", n))
	return ok
}

// A reply is the answer to a request.
type reply struct {
	status int
	header http.Header
	body   string
}

// replayed reports whether the reply is a stored answer.
func (r reply) replayed() bool { return r.header.Get("Idempotency-Replayed") == "true" }

// request makes a POST of the user ann. Headers are written as "Name: value".
func (s *shop) request(path, body string, headers ...string) *http.Request {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	s.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.server.URL+path, strings.NewReader(body))
	if err != nil {
		s.Fatal(err)
	}
	r.Header.Set("User", "ann")
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		if name == "User" {
			r.Header.Del(name)
		}
		r.Header.Add(name, value)
	}
	return r
}

func (s *shop) do(r *http.Request) (reply, error) {
	answer, err := s.server.Client().Do(r)
	if err != nil {
		return reply{}, err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	return reply{answer.StatusCode, answer.Header, string(body)}, err
}

func (s *shop) post(path, body string, headers ...string) reply {
	s.Helper()
	got, err := s.do(s.request(path, body, headers...))
	if err != nil {
		s.Fatal(err)
	}
	return got
}

// order posts an order with a key.
func (s *shop) order(key, body string) reply {
	s.Helper()
	return s.post("/orders", body, "Idempotency-Key: "+key)
}

func (s *shop) wantCalls(n int32) {
	s.Helper()
	if got := s.calls.Load(); got != n {
		s.Errorf("the function was called %d times, want %d", got, n)
	}
}

func (s *shop) wantStatus(got reply, status int) {
	s.Helper()
	if got.status != status {
		s.Errorf("the answer is %d %s; want %d", got.status, got.body, status)
	}
}
