package effect_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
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
	charges, err := newCharges(store, &provider{url: server.URL, client: effect.HTTPClient(nil)})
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

// newTakeOrder returns a consumer's handler. Its transaction stores the order and
// plans the charge.
func newTakeOrder(charges *effect.Effect[*memstore.Tx]) yekbar.Handler[*memstore.Tx] {
	return func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if err := tx.Put("order "+m.ID, m.Payload); err != nil {
			return err
		}
		return charges.Plan(ctx, tx, &yekbar.Message{ID: m.ID, Payload: m.Payload})
	}
}

func newCharges(store *memstore.Store, p *provider) (*effect.Effect[*memstore.Tx], error) {
	return effect.New("charge-card", store, p.charge, paid, effect.Config{
		Repeat: 23 * time.Hour, // the provider remembers keys for 24 hours
	})
}

// paid stores the provider's answer.
func paid(_ context.Context, tx *memstore.Tx, c *effect.Call, answer []byte) error {
	return tx.Put("payment of "+c.ID, answer)
}

// A provider charges cards over HTTP.
type provider struct {
	url    string
	client *http.Client // from effect.HTTPClient
}

func (p *provider) charge(ctx context.Context, c *effect.Call) (answer []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url, bytes.NewReader(c.Payload))
	if err != nil {
		return nil, yekbar.Permanent(err)
	}
	request.Header.Set("Idempotency-Key", c.Key)
	response, err := p.client.Do(request)
	if effect.IsNotDone(err) {
		return nil, effect.Unreachable(err) // the provider got nothing
	}
	if err != nil {
		return nil, err // the card may be charged
	}
	defer response.Body.Close()
	if answer, err = io.ReadAll(http.MaxBytesReader(nil, response.Body, 1<<20)); err != nil {
		return nil, err // the card may be charged
	}

	err = fmt.Errorf("the payment provider answered %s", response.Status)
	switch response.StatusCode {
	case http.StatusOK, http.StatusPaymentRequired:
		return answer, nil // charged or declined: both are answers
	case http.StatusTooManyRequests:
		err = effect.NotDone(err)
		if seconds, _ := strconv.Atoi(response.Header.Get("Retry-After")); seconds > 0 {
			err = yekbar.RetryAfter(err, time.Duration(seconds)*time.Second)
		}
		return nil, err
	case http.StatusUnauthorized, http.StatusForbidden:
		return nil, effect.Unreachable(err) // all calls fail until the API key is right
	case http.StatusBadRequest:
		return nil, yekbar.Permanent(err)
	}
	return nil, err // for example 500: the card may be charged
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
	card, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	key := r.Header.Get("Idempotency-Key")
	answer, repeated := s.answers[key]
	switch {
	case repeated:
	case string(card) == "card of order-2":
		answer = "declined"
	case string(card) == "card of order-3" && !s.limited:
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
	case string(card) == "card of order-1" && !repeated:
		panic(http.ErrAbortHandler) // cuts the connection
	}
	_, _ = io.WriteString(w, answer)
}
