package httpkey_test

import (
	"database/sql"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// An echo answers with the request's body, and with headers just below their limit.
type echo struct {
	http.Handler
	calls int
	log   strings.Builder
}

var largeHeader = strings.Repeat("'", 255<<10)

func newEcho(t *testing.T, store *sqlstore.Store) *echo {
	e := &echo{}
	h, err := httpkey.New("shop", store, func(w http.ResponseWriter, r *http.Request, _ *sql.Tx) error {
		e.calls++
		w.Header().Set("Link", largeHeader)
		_, err := io.Copy(w, r.Body)
		return err
	}, httpkey.Config{Caller: buyerOf, Timeout: patience, Logger: slog.New(slog.NewTextHandler(&e.log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	e.Handler = h
	return e
}

// send sends a request with the longest URL and the longest caller.
func (e *echo) send(t *testing.T, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	e.ServeHTTP(w, newRequest(t.Context(), http.MethodPost, "/"+strings.Repeat("u", 128<<10-len("POST/")), strings.Repeat("%", 128<<10), body))
	return w
}

func TestTheLargestAnswerIsReplayed(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		store, _ := d.Store(t, sqlstore.Config{})
		e, body := newEcho(t, store), strings.Repeat("\x00\xff", 1<<19)
		for range 2 {
			if w := e.send(t, body); w.Code != http.StatusOK || w.Body.String() != body || w.Header().Get("Link") != largeHeader || e.calls != 1 {
				t.Fatalf("the answer is %d with %d bytes, after %d calls: %s", w.Code, w.Body.Len(), e.calls, &e.log)
			}
		}
	})
}

// An answer that the server can't take is the request's own failure, and no outage.
func TestAnAnswerLargerThanMaxAllowedPacket(t *testing.T) {
	t.Parallel()
	drivers.MariaDBThenMySQL(t, func(t *testing.T, d drivers.Driver) {
		server := d.Start(t, servers.Options{Steady: true, Settings: map[string]string{"max_allowed_packet": "1048576"}})
		store, _ := d.On(server.NewDatabase).Store(t, sqlstore.Config{})
		e := newEcho(t, store)
		w := e.send(t, strings.Repeat("x", 1<<20))
		if w.Code != http.StatusInternalServerError || e.calls != 1 || !strings.Contains(e.log.String(), "max_allowed_packet") {
			t.Errorf("the answer is %d, after %d calls: %s", w.Code, e.calls, &e.log)
		}
		if w := e.send(t, "x"); w.Code != http.StatusOK {
			t.Errorf("the key is not free: %d %s", w.Code, w.Body)
		}
	})
}
