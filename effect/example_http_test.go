package effect_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"

	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A client sends an order twice, as if it had got no answer. The order is stored once,
// and its card is charged once.
func Example_httpEndpoint() {
	store := memstore.New() // in a service: pgxstore or sqlstore
	call := func(_ context.Context, _ *effect.Call, planned charge) (payment, error) {
		fmt.Printf("charge %s for %s\n", planned.Card, planned.Order)
		return payment{"charged"}, nil
	}
	charges, err := effect.New("charge-card", store, effect.DoJSON(call), effect.ThenJSON(paid), effect.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	orders, err := newOrders(store, charges)
	if err != nil {
		fmt.Println(err)
		return
	}
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{id}", orders)

	for range 2 {
		r := httptest.NewRequest(http.MethodPost, "/orders/order-1", strings.NewReader(url.Values{"card": {"card-7"}}.Encode()))
		r.SetBasicAuth("ann", "password")
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Idempotency-Key", "8e03978e-40d5")
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, r)
		fmt.Printf("%d %s %q\n", w.Code, w.Body, w.Header().Get("Idempotency-Replayed"))
	}
	perform(store, charges)
	payment, _ := store.Get("payment of order-1")
	fmt.Printf("%s\n", payment)
	// Output:
	// 202 the card will be charged ""
	// 202 the card will be charged "true"
	// charge card-7 for order-1
	// charged
}

func newOrders(store *memstore.Store, charges *effect.Effect[*memstore.Tx]) (http.Handler, error) {
	order := func(w http.ResponseWriter, r *http.Request, tx *memstore.Tx) error {
		// The client chose the ID, so it is the same if the request comes again after a restore.
		id, card := r.PathValue("id"), r.FormValue("card")
		if err := tx.Insert("order "+id, []byte("waits for payment")); err != nil {
			return err
		}
		if err := charges.PlanJSON(r.Context(), tx, "", charge{Order: id, Card: card, Cents: 900}); err != nil {
			return err
		}
		w.WriteHeader(http.StatusAccepted)
		_, err := fmt.Fprint(w, "the card will be charged")
		return err
	}
	return httpkey.New("shop", store, order, httpkey.Config{Caller: user})
}

// user returns the user that the service's authentication has found.
func user(r *http.Request) string {
	name, _, _ := r.BasicAuth()
	return name
}
