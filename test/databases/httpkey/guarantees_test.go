package httpkey_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// patience limits each wait of these tests.
const patience = time.Minute

// TestGuaranteesOnRealDatabases checks each guarantee with httpkey, with a naive
// handler without mistakes, and with a naive handler that makes one mistake. Only the
// last one must fail.
func TestGuaranteesOnRealDatabases(t *testing.T) {
	t.Parallel()
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) {
		d = d.Migrated()
		for i, g := range guarantees {
			t.Run(g.name, func(t *testing.T) {
				if d.Second && i > 0 {
					servers.Long(t)
				}
				t.Parallel()
				right := []kind{overSQL, noMistake}
				if d.Name == "pgx" {
					right = append(right, overPGX)
				}
				for _, k := range right {
					if err := g.test(newSite(t, d, k)); err != nil {
						t.Errorf("%s: %v", k, err)
					}
				}
				if g.test(newSite(t, d, g.mistake)) == nil {
					t.Errorf("a handler was not noticed that %s", g.mistake)
				}
			})
		}
	})
}

// A site is a service with a new database.
type site struct {
	testing.TB
	service
	orders func(buyer string) (int, error)
}

func newSite(t testing.TB, d drivers.Driver, k kind) *site {
	t.Helper()
	dsn, orders := newDatabase(t, d)
	return &site{t, service{Driver: d.Name, DSN: dsn, Kind: k}, orders}
}

// open returns a handler with connections of its own, as another process has.
func (s *site) open() http.Handler {
	s.Helper()
	h, end, err := s.handler(s.Context())
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(end)
	return h
}

// wantOrders returns an error if ann has another number of orders.
func (s *site) wantOrders(want int) error {
	got, err := s.orders("ann")
	if err == nil && got != want {
		err = fmt.Errorf("ann has %d orders, want %d", got, want)
	}
	return err
}

func newRequest(ctx context.Context, method, url, buyer, item string) *http.Request {
	r := httptest.NewRequestWithContext(ctx, method, url, strings.NewReader(item))
	r.Header.Set("Idempotency-Key", "k")
	r.Header.Set("Buyer", buyer)
	return r
}

// send sends a request with the key "k", and repeats it while the answer has the
// header Retry-After, as clients must do. It returns the last answer.
func (s *site) send(h http.Handler, method, path, buyer, item string) string {
	ctx, cancel := context.WithTimeout(s.Context(), patience)
	defer cancel()
	for {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, newRequest(ctx, method, path, buyer, item))
		if w.Header().Get("Retry-After") == "" {
			if w.Code >= http.StatusBadRequest {
				return fmt.Sprint(w.Code)
			}
			return fmt.Sprint(w.Code, " ", w.Body)
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Sprintf("still %d after %v: %s", w.Code, patience, w.Body)
		}
	}
}

// A guarantee is tested by a function that returns an error if it is broken.
type guarantee struct {
	name    string
	mistake kind
	test    func(*site) error
}

var guarantees = []guarantee{
	{"20 equal requests at once take effect once", looksThenAdds, func(s *site) error {
		processes := []http.Handler{s.open(), s.open()}
		answers := make([]string, 20)
		var group sync.WaitGroup
		for i := range answers {
			group.Go(func() { answers[i] = s.send(processes[i%2], "POST", "/orders", "ann", "slow") })
		}
		group.Wait()
		for _, got := range answers {
			if got != "201 POST slow for ann" {
				return fmt.Errorf("an answer is %s", got)
			}
		}
		return s.wantOrders(1)
	}},
	{"a key belongs to a caller, a method, a route and a body", keyAlone, func(s *site) error {
		h := s.open()
		for _, c := range []struct{ method, path, buyer, item, want string }{
			{"POST", "/orders", "ann", "tea", "201 POST tea for ann"},
			{"POST", "/orders", "bob", "tea", "201 POST tea for bob"},
			{"PUT", "/orders", "ann", "tea", "201 PUT tea for ann"},
			{"POST", "/returns", "ann", "milk", "201 POST milk for ann"},
			{"POST", "/orders", "ann", "milk", "422"},
			{"POST", "/orders", "ann", "tea", "201 POST tea for ann"},
		} {
			if got := s.send(h, c.method, c.path, c.buyer, c.item); got != c.want {
				return fmt.Errorf("%s %s of %s with %q: %s, want %s", c.method, c.path, c.buyer, c.item, got, c.want)
			}
		}
		return s.wantOrders(3)
	}},
	{"a failed request changes nothing and leaves the key free", commitsRefused, func(s *site) error {
		h := s.open()
		if got := s.send(h, "POST", "/orders", "ann", "sold out"); got != "409" {
			return fmt.Errorf("the refused order: %s", got)
		}
		if err := s.wantOrders(0); err != nil {
			return err
		}
		if got := s.send(h, "POST", "/orders", "ann", "tea"); got != "201 POST tea for ann" {
			return fmt.Errorf("the key can't be used again: %s", got)
		}
		return s.wantOrders(1)
	}},
	{"a process killed before COMMIT leaves the key free", claimsBefore, func(s *site) error { return s.kill("inserted") }},
	{"after a process was killed after COMMIT, a repeat gets the stored answer", answersLater, func(s *site) error { return s.kill("committed") }},
}

// kill sends an order to another process and kills that at a place of
// service.StopAt. Then it repeats the request.
func (s *site) kill(place string) error {
	stopping := s.service
	stopping.StopAt = place
	p := subprocess.Start(s, serverRole, stopping)
	url, err := p.WaitPrefix(patience, "http://")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.Context(), patience)
	defer cancel()
	answered := make(chan error, 1)
	go func() {
		r := newRequest(ctx, http.MethodPost, url+"/orders", "ann", "tea")
		r.RequestURI = "" // it is a client's request
		// An http.Client would repeat a request with a key by itself.
		answer, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
		if err == nil {
			answer.Body.Close()
		}
		answered <- err
	}()
	if _, err := p.WaitLine(patience, place); err != nil {
		return err
	}
	if err := p.Kill(); err != nil {
		return err
	}
	if err := <-answered; err == nil {
		return errors.New("the killed process gave an answer")
	}
	committed := 0
	if place == "committed" {
		committed = 1
	}
	if err := s.wantOrders(committed); err != nil {
		return err
	}
	if got := s.send(s.open(), "POST", "/orders", "ann", "tea"); got != "201 POST tea for ann" {
		return fmt.Errorf("the repeat: %s", got)
	}
	return s.wantOrders(1)
}
