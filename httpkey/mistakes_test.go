package httpkey_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// TestMistakesOfNaiveHandlersAreCaught checks each requirement three times: with the
// Handler, with a naive one without mistakes, and with a naive one that makes one
// mistake. Only the last one must fail.
func TestMistakesOfNaiveHandlersAreCaught(t *testing.T) {
	t.Parallel()
	for _, r := range requirements {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			check := func(open func(*memtest.Store) http.Handler) (err error) {
				synctest.Test(t, func(*testing.T) {
					s := memtest.New()
					mux := http.NewServeMux()
					h := open(s)
					for _, pattern := range []string{"POST /orders", "PUT /orders", "POST /returns"} {
						mux.Handle(pattern, h)
					}
					err = r.test(&api{mux, s})
				})
				return err
			}
			if err := check(func(s *memtest.Store) http.Handler {
				h, err := httpkey.New("shop", s, placeOrder, httpkey.Config{Caller: userOf})
				if err != nil {
					t.Fatal(err)
				}
				return h
			}); err != nil {
				t.Errorf("the Handler: %v", err)
			}
			naive := func(m mistake) func(*memtest.Store) http.Handler {
				return func(s *memtest.Store) http.Handler {
					return &naiveHandler{store: s, mistake: m, turn: make(chan struct{}, 1), answers: map[string]*httptest.ResponseRecorder{}, bodies: map[string]string{}}
				}
			}
			if err := check(naive(noMistake)); err != nil {
				t.Errorf("the naive handler without a mistake: %v", err)
			}
			if check(naive(r.mistake)) == nil {
				t.Error("the mistake of the naive handler was not noticed")
			}
		})
	}
}

// placeOrder takes 10 ms, and counts the orders of a user. The order "sold out" is
// refused after the change.
func placeOrder(w http.ResponseWriter, r *http.Request, tx *memstore.Tx) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	<-time.After(10 * time.Millisecond)
	name := "orders of " + userOf(r)
	old, _ := tx.Get(name)
	if err := tx.Put(name, append(old, '|')); err != nil {
		return err
	}
	if string(body) == "sold out" {
		w.WriteHeader(http.StatusConflict)
		return nil
	}
	w.WriteHeader(http.StatusCreated)
	_, err = fmt.Fprintf(w, "%s of %s: %s", r.Method, userOf(r), body)
	return err
}

// An api is a handler of placeOrder, and its store.
type api struct {
	http.Handler
	store *memtest.Store
}

// send sends a request with the key "k" and returns the answer's status and body.
func (a *api) send(method, path, user, body string) string {
	r := httptest.NewRequestWithContext(context.Background(), method, path, strings.NewReader(body))
	r.Header.Set("Idempotency-Key", "k")
	r.Header.Set("User", user)
	w := httptest.NewRecorder()
	a.ServeHTTP(w, r)
	if w.Code >= http.StatusBadRequest {
		return fmt.Sprint(w.Code)
	}
	return fmt.Sprint(w.Code, " ", w.Body)
}

func (a *api) orders(user string) int {
	b, _ := a.store.Get("orders of " + user)
	return len(b)
}

type mistake int

const (
	noMistake      mistake = iota
	looksThenAdds          // looks for the key, and stores it after the change
	keyAlone               // ignores caller, method, route and body
	commitsRefused         // commits a change whose answer is an error, and stores that answer
)

// A requirement is something that every such handler must do. test returns an error
// if the handler doesn't, and mistake is a way not to do it.
type requirement struct {
	name    string
	mistake mistake
	test    func(*api) error
}

var requirements = []requirement{
	{"20 equal requests at once run the function once", looksThenAdds, func(a *api) error {
		var group sync.WaitGroup
		answers := make([]string, 20)
		for i := range answers {
			group.Go(func() { answers[i] = a.send("POST", "/orders", "ann", "tea") })
		}
		group.Wait()
		for _, got := range answers {
			if got != "201 POST of ann: tea" {
				return fmt.Errorf("an answer is %s", got)
			}
		}
		if n := a.orders("ann"); n != 1 {
			return fmt.Errorf("there are %d orders, want 1", n)
		}
		return nil
	}},
	{"a key belongs to a caller, a method, a route and a body", keyAlone, func(a *api) error {
		for _, c := range []struct{ method, path, user, body, want string }{
			{"POST", "/orders", "ann", "tea", "201 POST of ann: tea"},
			{"POST", "/orders", "bob", "tea", "201 POST of bob: tea"},
			{"PUT", "/orders", "ann", "tea", "201 PUT of ann: tea"},
			{"POST", "/returns", "ann", "milk", "201 POST of ann: milk"},
			{"POST", "/orders", "ann", "milk", "422"},
			{"POST", "/orders?gift=1", "ann", "tea", "422"},
			{"POST", "/orders", "ann", "tea", "201 POST of ann: tea"},
		} {
			if got := a.send(c.method, c.path, c.user, c.body); got != c.want {
				return fmt.Errorf("%s %s of %s with %q: %s, want %s", c.method, c.path, c.user, c.body, got, c.want)
			}
		}
		if n := a.orders("ann"); n != 3 {
			return fmt.Errorf("there are %d orders, want 3", n)
		}
		return nil
	}},
	{"a failed request changes nothing and leaves the key free", commitsRefused, func(a *api) error {
		if got := a.send("POST", "/orders", "ann", "sold out"); got != "409" || a.orders("ann") != 0 {
			return fmt.Errorf("the answer is %s, and there are %d orders", got, a.orders("ann"))
		}
		if got := a.send("POST", "/orders", "ann", "tea"); got != "201 POST of ann: tea" || a.orders("ann") != 1 {
			return fmt.Errorf("the key can't be used again: the answer is %s, and there are %d orders", got, a.orders("ann"))
		}
		return nil
	}},
}

// A naiveHandler keeps its answers in memory and runs one request at a time.
type naiveHandler struct {
	store   *memtest.Store
	mistake mistake
	turn    chan struct{} // full while a request runs; synctest's clock stands while a mutex is awaited
	mu      sync.Mutex    // protects the maps
	answers map[string]*httptest.ResponseRecorder
	bodies  map[string]string
}

var errNotCommitted = errors.New("not committed")

func (h *naiveHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h.mistake != looksThenAdds {
		h.turn <- struct{}{}
		defer func() { <-h.turn }()
	}
	content, _ := io.ReadAll(r.Body)
	key, body := fmt.Sprint(userOf(r), r.Pattern, r.Header.Get("Idempotency-Key")), r.URL.String()+string(content)
	if h.mistake == keyAlone {
		key, body = r.Header.Get("Idempotency-Key"), ""
	}
	h.mu.Lock()
	answer, before := h.answers[key], h.bodies[key]
	h.mu.Unlock()
	if answer != nil && before != body {
		w.WriteHeader(http.StatusUnprocessableEntity)
		return
	}
	if answer == nil {
		var err error
		if answer, err = h.run(r, string(content)); err == nil {
			h.mu.Lock()
			h.answers[key], h.bodies[key] = answer, body
			h.mu.Unlock()
		}
	}
	w.WriteHeader(answer.Code)
	_, _ = w.Write(answer.Body.Bytes())
}

// run repeats the transaction while memstore reports that another one has changed
// the same value.
func (h *naiveHandler) run(r *http.Request, body string) (answer *httptest.ResponseRecorder, err error) {
	for range 100 {
		err = h.store.InTx(r.Context(), func(_ context.Context, tx *memstore.Tx) error {
			answer = httptest.NewRecorder()
			r.Body = io.NopCloser(strings.NewReader(body))
			if err := placeOrder(answer, r, tx); err != nil {
				return err
			}
			if answer.Code >= http.StatusBadRequest && h.mistake != commitsRefused {
				return errNotCommitted
			}
			return nil
		})
		if err == nil || errors.Is(err, errNotCommitted) {
			break
		}
	}
	return answer, err
}
