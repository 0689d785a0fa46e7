package httpkey_test

import (
	"context"
	"database/sql"
	"net/http"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// Orders over HTTP, in an SQL database.
func Example_sql() {
	_ = addOrders // it needs a database, like the tests in test/databases
}

func addOrders(mux *http.ServeMux, store *sqlstore.Store) (run func(context.Context) error, err error) {
	orders, err := httpkey.New("shop", store, insertOrder, httpkey.Config{Caller: user})
	if err != nil {
		return nil, err
	}
	mux.Handle("POST /orders", orders)
	return orders.Run, nil // deletes old keys, until its context ends
}

func insertOrder(w http.ResponseWriter, r *http.Request, tx *sql.Tx) error {
	item := r.FormValue("item")
	if item == "" {
		http.Error(w, "the order has no item", http.StatusBadRequest)
		return nil // rolled back, because the status is 400
	}
	if _, err := tx.ExecContext(r.Context(), `INSERT INTO orders (item) VALUES (?)`, item); err != nil {
		return err // rolled back
	}
	w.WriteHeader(http.StatusCreated)
	return nil // committed, then answered
}

// mustRepeat reports whether to send the request again, with the same key. err is the
// error of sending it, or of reading the answer's body.
func mustRepeat(answer *http.Response, err error) bool {
	if err != nil {
		return true
	}
	s := answer.StatusCode
	return s >= 500 || s == 408 || s == 429 || s == 409 && answer.Header.Get("Retry-After") != ""
}
