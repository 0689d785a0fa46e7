package httpkey_test

import (
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// BenchmarkHTTPKey measures a request that inserts an order into PostgreSQL: with
// httpkey, with the same function in a plain transaction, and a repeat.
//
// Eight clients send the requests.
func BenchmarkHTTPKey(b *testing.B) {
	s := newSite(b, drivers.Named(b, "pgx"), overPGX)
	keyed := s.open()
	pool, err := pgxpool.New(b.Context(), s.DSN)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(pool.Close)
	plain := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := pgx.BeginFunc(r.Context(), pool, func(tx pgx.Tx) error {
			return s.placeOrder(w, r, func(text string) error {
				_, err := tx.Exec(r.Context(), text)
				return err
			})
		})
		if err != nil {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	for _, c := range []struct {
		name string
		h    http.Handler
		key  func() string
	}{
		{"plain", plain, rand.Text},
		{"httpkey", keyed, rand.Text},
		{"repeat", keyed, func() string { return "k" }},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			b.SetParallelism(4)
			b.RunParallel(func(next *testing.PB) {
				for next.Next() {
					r := httptest.NewRequestWithContext(b.Context(), http.MethodPost, "/orders", strings.NewReader("tea"))
					r.Header.Set("Idempotency-Key", c.key())
					r.Header.Set("Buyer", "ann")
					w := httptest.NewRecorder()
					c.h.ServeHTTP(w, r)
					if w.Code != http.StatusCreated {
						b.Errorf("%d %s", w.Code, w.Body)
						return
					}
				}
			})
		})
	}
}
