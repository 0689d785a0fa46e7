package send_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func placeOrder(w http.ResponseWriter, r *http.Request, tx pgx.Tx) error {
	var o Order
	valid := json.NewDecoder(r.Body).Decode(&o) == nil && o.Units > 0
	if !valid {
		http.Error(w, "send a sku and positive units", http.StatusBadRequest)
		return nil // rolled back, because the status is 400 or more
	}

	var left int
	err := tx.QueryRow(r.Context(), `UPDATE stock SET units = units - $1
		WHERE sku = $2 AND units >= $1 RETURNING units`, o.Units, o.SKU).Scan(&left)
	if errors.Is(err, pgx.ErrNoRows) {
		http.Error(w, "not in stock", http.StatusConflict)
		return nil
	}
	if err != nil {
		return fmt.Errorf("take stock: %w", err) // rolled back; the client gets 500 or 503
	}

	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusCreated)
	return json.NewEncoder(w).Encode(map[string]int{"left": left}) // sent after COMMIT
}

type userKey struct{}

// user returns the name that your authentication has put into the request's context.
func user(r *http.Request) string {
	name, _ := r.Context().Value(userKey{}).(string)
	return name
}

func authenticate(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), userKey{}, "ann")))
	})
}

func TestHTTPKeys(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("curl"); err != nil && !servers.Required() {
		t.Skip("NOT TESTED: curl is missing")
	}
	page := manual.Open(t, "docs/send/http-keys.md")
	shop := manual.NewShop(t, page)
	app := service.New(shop.Store, service.Config{Logger: shop.Log.Logger()})
	port, err := servers.FreePort()
	check(t, err)
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	page.Replace("127.0.0.1:8080", addr)

	mux := http.NewServeMux()
	mux.Handle("POST /orders", app.Keyed("shop", placeOrder, httpkey.Config{Caller: user}))
	app.Serve(&http.Server{Addr: addr, Handler: authenticate(mux), ReadTimeout: 10 * time.Second})

	shop.Start(app)
	awaitText(t, shop.Log, "listening")
	for range 2 {
		page.Run("curl")
	}
	shop.AwaitNumber(`SELECT units FROM stock`, 98)
}

func TestPathValuesAndCallerOfAnotherRouter(t *testing.T) {
	t.Parallel()
	echo := func(w http.ResponseWriter, r *http.Request, _ pgx.Tx) error {
		_, err := io.WriteString(w, user(r)+" "+r.PathValue("id"))
		return err
	}
	handler, err := httpkey.New("shop", newShop(t).Store, echo, httpkey.Config{Caller: user})
	check(t, err)

	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders/7", nil)
	r.Header.Set("Idempotency-Key", "k1")
	r.SetPathValue("id", "7")
	w := httptest.NewRecorder()
	authenticate(handler).ServeHTTP(w, r)
	if got := w.Body.String(); got != "ann 7" {
		t.Errorf("got %q, want the caller and the path value", got)
	}
}
