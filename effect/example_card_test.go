package effect_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A consumer plans a charge for each order. The connection breaks after the first card
// is charged, and the provider answers the repeat from its memory. The second card is
// declined. The third call comes too soon and is made again.
func Example_chargeCard() {
	stub := &paymentStub{answers: map[string]string{}}
	server := httptest.NewServer(stub)
	defer server.Close()

	store := memstore.New() // in a service: pgxstore or sqlstore
	charges, err := newCharges(store, server.URL, "test-key")
	if err != nil {
		fmt.Println(err)
		return
	}
	consumer, err := yekbar.NewConsumer("orders", store, newTakeOrder(charges), yekbar.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	orders := []string{"order-1", "order-2", "order-3"}
	for _, id := range orders {
		if _, err := consumer.Process(context.Background(), &yekbar.Message{ID: id, Payload: []byte("card of " + id)}); err != nil {
			fmt.Println(err)
		}
	}
	perform(store, charges)

	for _, id := range orders {
		payment, _ := store.Get("payment of " + id)
		fmt.Printf("%s: %s\n", id, payment)
	}
	stub.mu.Lock()
	defer stub.mu.Unlock()
	fmt.Println(stub.requests, "requests,", stub.charged, "cards charged")
	// Output:
	// order-1: charged
	// order-2: declined
	// order-3: charged
	// 5 requests, 2 cards charged
}

type charge struct {
	Order string `json:"order"`
	Card  string `json:"card"`
	Cents int    `json:"cents"`
}

type payment struct {
	Status string `json:"status"`
}

// newTakeOrder returns a consumer's handler. Its transaction stores the order and
// plans the charge.
func newTakeOrder(charges *effect.Effect[*memstore.Tx]) yekbar.Handler[*memstore.Tx] {
	return func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		cause, _ := yekbar.CauseFrom(ctx)
		order := cause.MessageID // unlike m.ID, it differs for each source
		if err := tx.Put("order "+order, m.Payload); err != nil {
			return err
		}
		return charges.PlanJSON(ctx, tx, "", charge{Order: order, Card: string(m.Payload), Cents: 900})
	}
}

func newCharges(store *memstore.Store, url, apiKey string) (*effect.Effect[*memstore.Tx], error) {
	provider := effect.HTTP{
		URL:      url,
		Header:   http.Header{"Authorization": {"Bearer " + apiKey}},
		Statuses: effect.Statuses{402: effect.AsAnswer}, // a declined card is an answer too
	}
	return effect.New("charge-card", store, provider.Do, effect.ThenJSON(paid), effect.Config{
		Repeat: 23 * time.Hour, // the provider remembers keys for 24 hours
	})
}

// paid stores the provider's answer.
func paid(_ context.Context, tx *memstore.Tx, _ *effect.Call, c charge, p payment) error {
	return tx.Put("payment of "+c.Order, []byte(p.Status))
}

// A paymentStub answers like a payment provider that remembers keys.
type paymentStub struct {
	mu                sync.Mutex        // each connection has a goroutine of its own
	answers           map[string]string // by key
	requests, charged int
	limited           bool
}

func (s *paymentStub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	var c charge
	if err := json.NewDecoder(r.Body).Decode(&c); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	key := r.Header.Get("Idempotency-Key")
	answer, repeated := s.answers[key]
	switch {
	case repeated:
	case c.Card == "card of order-2":
		answer = "declined"
	case c.Card == "card of order-3" && !s.limited:
		s.limited = true
		w.Header().Set("Retry-After", "1")
		http.Error(w, "too many requests", http.StatusTooManyRequests)
		return
	default:
		answer = "charged"
		s.charged++
	}
	s.answers[key] = answer
	switch {
	case answer == "declined":
		w.WriteHeader(http.StatusPaymentRequired)
	case c.Card == "card of order-1" && !repeated:
		panic(http.ErrAbortHandler) // cuts the connection
	}
	_ = json.NewEncoder(w).Encode(payment{answer})
}
