package main

import (
	"encoding/json"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// processHeader names the process that calls the provider.
const processHeader = "X-Process"

// A provider is the stub of a payment provider. POST charges an order, and GET says whether
// one was charged.
type provider struct {
	ledger    *ledger
	noKeys    bool         // every call is a charge
	refusal   atomic.Int32 // the status with which it refuses all calls; 0: it works
	throttled atomic.Value // the name of a process whose calls get 429
	callers   chan string  // a receiver gets a process whose call is charged, and not answered yet

	keys, orders sync.Map // those that it has charged
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	status := int(p.refusal.Load())
	if p.throttled.Load() == r.Header.Get(processHeader) {
		status = http.StatusTooManyRequests
	}
	if status != 0 {
		if status == http.StatusTooManyRequests {
			w.Header().Set("Retry-After", "5")
		}
		w.WriteHeader(status)
		return
	}
	var answer any = struct{}{}
	if r.Method == http.MethodGet {
		_, answer = p.orders.Load(r.FormValue("order"))
	} else if err := p.charge(r); err != nil {
		w.WriteHeader(http.StatusInternalServerError)
	}
	_ = json.NewEncoder(w).Encode(answer) // the caller may have been killed
}

func (p *provider) charge(r *http.Request) error {
	var o order
	if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
		return err
	}
	caller := r.Header.Get(processHeader)
	if _, known := p.keys.Swap(r.Header.Get("Idempotency-Key"), nil); !known || p.noKeys {
		p.orders.Store(o.id(), nil)
		p.ledger.note(o.Number, charged, time.Now(), caller)
	}
	takes := 100 * time.Millisecond
	select {
	case p.callers <- caller:
		takes = 2 * time.Second // the receiver's signal must come first, also on a busy machine
	default:
	}
	wait.For(r.Context(), takes)
	return nil
}
