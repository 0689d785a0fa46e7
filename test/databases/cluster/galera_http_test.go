package cluster_test

import (
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// While a request runs on one node, its repeat is answered on another. The first one must
// be rolled back, and get the repeat's answer.
func (g galera) testRequests(t *testing.T) {
	shops, _ := g.newShops(t)
	post := func(node int, meanwhile func()) *httptest.ResponseRecorder {
		h := must.Get(httpkey.New("shop", shops[node].store, func(w http.ResponseWriter, r *http.Request, tx *sql.Tx) error {
			_, err := tx.ExecContext(r.Context(), insertSale("order"))
			meanwhile()
			_, _ = fmt.Fprint(w, "sold on node ", node) // the answer is checked below
			return err
		}, httpkey.Config{Caller: func(*http.Request) string { return "ann" }}))
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders", nil)
		r.Header.Set("Idempotency-Key", "order")
		h.ServeHTTP(w, r)
		return w
	}
	repeat := httptest.NewRecorder()
	first := post(0, func() { repeat = post(1, func() {}) })
	for i, w := range []*httptest.ResponseRecorder{first, repeat, post(2, func() {})} {
		if w.Code != http.StatusOK || w.Body.String() != "sold on node 1" {
			t.Errorf("node %d answered %d %q", i, w.Code, w.Body)
		}
		shops[i].wantSales(t, 1)
	}
}
