package effects_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
)

// A bank charges cards over HTTP.
type bank struct {
	mu    sync.Mutex
	calls []bankCall
}

type bankCall struct {
	order, key string
	number     int    // 1 for the first call for this order
	client     string // the address of the client's connection
	reused     bool   // the connection was used by an earlier call
}

// startBank starts a bank and returns its URL. It charges the card at each call, and
// then asks answers. If that returns false, it cuts the connection instead of answering.
func startBank(t testing.TB, answers func(bankCall) bool) (b *bank, url string) {
	b = &bank{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		order, err := io.ReadAll(r.Body)
		if err != nil || !answers(b.add(string(order), r)) {
			panic(http.ErrAbortHandler)
		}
		_, _ = fmt.Fprintf(w, "charged %s", order)
	}))
	t.Cleanup(server.Close)
	return b, server.URL
}

func (b *bank) add(order string, r *http.Request) bankCall {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := bankCall{order: order, key: r.Header.Get("Idempotency-Key"), number: 1, client: r.RemoteAddr}
	for _, earlier := range b.calls {
		if earlier.order == order {
			c.number++
		}
		c.reused = c.reused || earlier.client == c.client
	}
	b.calls = append(b.calls, c)
	return c
}

func (b *bank) all() []bankCall {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.calls)
}

// got returns a function that reports whether the bank has got n calls.
func (b *bank) got(n int) func() bool {
	return func() bool { return len(b.all()) >= n }
}

// wantCalls returns an error if the calls were for other orders.
func (b *bank) wantCalls(orders ...string) error {
	var got []string
	for _, c := range b.all() {
		got = append(got, c.order)
	}
	if !slices.Equal(got, orders) {
		return fmt.Errorf("the bank got calls for the orders %q, want %q", got, orders)
	}
	return nil
}
