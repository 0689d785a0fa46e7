package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// fakeProvider charges once for each idempotency key. Its first answer is lost.
type fakeProvider struct {
	sync.Mutex
	calls   int
	charged map[string]bool
}

func (p *fakeProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.Lock()
	defer p.Unlock()
	p.calls++
	p.charged[r.Header.Get("Idempotency-Key")] = true
	if p.calls == 1 {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	io.WriteString(w, `{"status": "paid"}`)
}

func TestBillingChargesOnce(t *testing.T) {
	ctx := t.Context() // ends with the test, which stops the service
	pool, store := newDatabase(t, billsTable)
	provider := &fakeProvider{charged: map[string]bool{}}
	server := httptest.NewServer(provider)
	t.Cleanup(server.Close)

	abilities := membroker.Typical()
	abilities.KeyAffinity = true // as on Kafka or with single_active, for a consumer that needs order
	mem := membroker.New(membroker.Config{Capabilities: abilities})

	app := service.New(store)
	addBilling(app, mem.Source("orders"), mem.Publisher(), effect.HTTP{URL: server.URL})
	check(t, app.Err())
	stopped := make(chan error, 1)
	go func() { stopped <- app.Run(ctx) }()
	t.Cleanup(func() { check(t, <-stopped) })

	m := &yekbar.Message{Topic: "orders", ID: "m1", Payload: []byte(`{"order": "o1", "cents": 900}`)}
	check(t, mem.Publisher().Publish(ctx, []*yekbar.Message{m, m}))
	yekbartest.Advance(t, 5*time.Minute, app) // time for the retry

	var status string
	check(t, pool.QueryRow(ctx, `SELECT status FROM bills`).Scan(&status))
	if published := len(mem.Messages("billed")); status != "paid" || published != 1 {
		t.Errorf("the bill is %s, with %d messages, want paid with 1", status, published)
	}

	provider.Lock()
	defer provider.Unlock()
	if provider.calls != 2 || len(provider.charged) != 1 {
		t.Errorf("%d calls made %d charges, want 2 and 1", provider.calls, len(provider.charged))
	}
}
