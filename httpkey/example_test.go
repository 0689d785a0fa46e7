package httpkey_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A client creates an order and repeats the request, as if it had got no answer.
// There is one order, and both answers are the same.
func Example() {
	store := memstore.New() // in a service: pgxstore or sqlstore
	orders, err := httpkey.New("shop", store, createOrder, httpkey.Config{Caller: user})
	if err != nil {
		fmt.Println(err)
		return
	}
	mux := http.NewServeMux()
	mux.Handle("POST /orders", orders)
	server := httptest.NewServer(mux)
	defer server.Close()

	for range 2 {
		fmt.Println(post(server.URL+"/orders", "8e03978e-40d5", "item=tea"))
	}
	fmt.Println(post(server.URL+"/orders", "8e03978e-40d5", "item=milk"))
	// Output:
	// 201 "" {"id":"order-1","item":"tea"}
	// 201 "true" {"id":"order-1","item":"tea"}
	// 422 "" {"type":"https://github.com/yekbar-go/yekbar/blob/main/docs/http-idempotency.md#key-reused","title":"Unprocessable Entity","status":422,"detail":"This Idempotency-Key was used for another request. Use a new key for each new request."}
}

type order struct {
	ID   string `json:"id"`
	Item string `json:"item"`
}

// createOrder stores an order. Whatever it changes through tx takes effect once.
func createOrder(w http.ResponseWriter, r *http.Request, tx *memstore.Tx) error {
	o := order{Item: r.FormValue("item")}
	if o.Item == "" {
		http.Error(w, "the order has no item", http.StatusBadRequest) // rolled back
		return nil
	}
	last, _ := tx.Get("last order")
	last = append(last, '1')
	o.ID = fmt.Sprint("order-", len(last))
	if err := tx.Put("last order", last); err != nil {
		return err // rolled back, and answered 500 or 503
	}
	if err := tx.Put(o.ID, []byte(o.Item)); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Location", "/orders/"+o.ID)
	w.WriteHeader(http.StatusCreated)
	return json.NewEncoder(w).Encode(o)
}

// user returns the user that the service's authentication has found.
func user(r *http.Request) string {
	name, _, _ := r.BasicAuth()
	return name
}

func post(url, key, body string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	r.SetBasicAuth("ann", "password")
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Idempotency-Key", key)
	answer, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	got, err := io.ReadAll(answer.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %q %s", answer.StatusCode, answer.Header.Get("Idempotency-Replayed"), strings.TrimSpace(string(got)))
}
