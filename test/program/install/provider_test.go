package install

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
)

// A provider charges once for each key that it remembers.
type provider struct {
	url string

	mu        sync.Mutex
	charges   []charge
	forgotten int // the keys of this many charges have expired
}

// The example's charges have a card, and the tutorial's a reference.
type charge struct{ Key, Card, Reference string }

func newProvider(t *testing.T) *provider {
	p := &provider{}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := charge{Key: r.Header.Get("Idempotency-Key")}
	if err := json.NewDecoder(r.Body).Decode(&c); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.ContainsFunc(p.charges[p.forgotten:], func(old charge) bool { return old.Key == c.Key }) {
		p.charges = append(p.charges, c)
	}
	_, _ = w.Write([]byte(`{"status": "paid"}`))
}

func (p *provider) forgetKeys() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forgotten = len(p.charges)
}

func (p *provider) ledger() []charge {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.charges)
}

// has searches the ledger as a person would: by customer, not by key.
func (p *provider) has(c charge) bool {
	return slices.ContainsFunc(p.ledger(), func(old charge) bool {
		return old.Card == c.Card && old.Reference == c.Reference
	})
}
