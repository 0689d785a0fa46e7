// Paystub stands in for a payment provider that remembers idempotency keys. It declines the
// card 0002, and cuts the connection after every fifth charge. GET / counts the charges.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

func main() {
	address := flag.String("listen", "127.0.0.1:8082", "the address of the HTTP server")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	go func() {
		server := &http.Server{Addr: *address, Handler: &provider{charged: map[string]bool{}}, ReadTimeout: 10 * time.Second}
		fmt.Fprintln(os.Stderr, server.ListenAndServe())
		os.Exit(1)
	}()
	<-ctx.Done()
}

type provider struct {
	mu      sync.Mutex
	charged map[string]bool // by key
	repeats int
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var charge struct{ Card string }
	err := json.NewDecoder(r.Body).Decode(&charge)
	p.mu.Lock()
	defer p.mu.Unlock()
	status, answer := http.StatusOK, `{"status": "paid"}`
	switch key := r.Header.Get("Idempotency-Key"); {
	case r.Method == http.MethodGet:
		answer = fmt.Sprintf("charges=%d repeats=%d", len(p.charged), p.repeats)
	case err != nil || key == "":
		status, answer = http.StatusBadRequest, "send JSON, and an Idempotency-Key"
	case charge.Card == "0002":
		status, answer = http.StatusPaymentRequired, `{"status": "declined"}`
	case p.charged[key]:
		p.repeats++
	default:
		if p.charged[key] = true; len(p.charged)%5 == 0 {
			panic(http.ErrAbortHandler)
		}
	}
	w.WriteHeader(status)
	fmt.Fprintln(w, answer) //nolint:errcheck // the client has gone
}
