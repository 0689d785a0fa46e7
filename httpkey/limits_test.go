package httpkey_test

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A part is something of a request or an answer that has a limit.
type part struct {
	limit  int
	status int // of the answer to a larger one
	// grow makes the part n bytes large.
	grow func(r *http.Request, answer *httptest.ResponseRecorder, n int)
}

var parts = map[string]part{
	"key": {255, 400, func(r *http.Request, _ *httptest.ResponseRecorder, n int) {
		r.Header.Set("Idempotency-Key", strings.Repeat("k", n))
	}},
	"key with parameters": {4096, 400, func(r *http.Request, _ *httptest.ResponseRecorder, n int) {
		r.Header.Set("Idempotency-Key", `"k";v=`+strings.Repeat("v", n-6))
	}},
	"caller": {128 << 10, 400, func(r *http.Request, _ *httptest.ResponseRecorder, n int) {
		r.Header.Set("User", strings.Repeat("%", n))
	}},
	"URL": {128 << 10, 414, func(r *http.Request, _ *httptest.ResponseRecorder, n int) {
		r.URL.RawQuery = strings.Repeat("q", n-len("POST/?"))
	}},
	"method": {128 << 10, 414, func(r *http.Request, _ *httptest.ResponseRecorder, n int) {
		r.Method = strings.Repeat("M", n-len("/"))
	}},
	"body": {1 << 20, 413, func(r *http.Request, _ *httptest.ResponseRecorder, n int) {
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(strings.Repeat("b", n))), -1
	}},
	"answer": {1 << 20, 500, func(_ *http.Request, a *httptest.ResponseRecorder, n int) {
		a.Body.WriteString(strings.Repeat("a", n))
	}},
	"one header": {256 << 10, 500, func(_ *http.Request, a *httptest.ResponseRecorder, n int) {
		a.Header().Set("Link", strings.Repeat("h", n-len("Link: \r\n")))
	}},
	"many headers": {256 << 10, 500, func(_ *http.Request, a *httptest.ResponseRecorder, n int) {
		for i := range (n + 15) / 16 {
			a.Header().Set(fmt.Sprintf("H%07d", i), "four")
		}
	}},
}

// send sends a request twice whose part has n bytes. It returns the second answer, the log,
// the number of committed changes, and how many bytes were allocated.
func (p part) send(t *testing.T, n int) (got *httptest.ResponseRecorder, log string, changes int, used uint64) {
	t.Helper()
	var want *httptest.ResponseRecorder
	var logged strings.Builder
	var own uint64 // allocated by the function
	store := memtest.New()
	h, err := httpkey.New("shop", store, func(w http.ResponseWriter, _ *http.Request, tx *memstore.Tx) error {
		own += testrun.Allocated(func() { maps.Copy(w.Header(), want.Header()) })
		_, _ = w.Write(want.Body.Bytes())
		before, _ := tx.Get("changes")
		return tx.Put("changes", append(before, '|'))
	}, httpkey.Config{Caller: userOf, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		r.Header = http.Header{"User": {"ann"}, "Idempotency-Key": {"k"}}
		want, got = httptest.NewRecorder(), httptest.NewRecorder()
		p.grow(r, want, n)
		used += testrun.Allocated(func() { h.ServeHTTP(got, r) })
	}
	if got.Code == http.StatusOK && (got.Body.String() != want.Body.String() || len(got.Header()) <= len(want.Header()) || got.Header().Get("Link") != want.Header().Get("Link")) {
		t.Error("the repeat got another answer")
	}
	stored, _ := store.Get("changes")
	return got, logged.String(), len(stored), used - own
}

// This test measures memory, so it is not parallel.
func TestEverythingFromOutsideHasALimit(t *testing.T) {
	for name, p := range parts {
		t.Run(name, func(t *testing.T) {
			got, _, changes, used := p.send(t, p.limit)
			if got.Code != http.StatusOK || changes != 1 || used > uint64(100*p.limit+1<<20) {
				t.Errorf("at the limit: the answer is %d, after %d changes and %d allocated bytes", got.Code, changes, used)
			}
			t.Logf("%d bytes, sent twice, allocate %d", p.limit, used)
			for _, n := range []int{p.limit + 1, 10 * p.limit} {
				got, log, changes, past := p.send(t, n)
				if got.Code != p.status || changes != 0 || past > uint64(5*n+1<<20) {
					t.Errorf("%d bytes: the answer is %d, after %d changes and %d allocated bytes", n, got.Code, changes, past)
				}
				if said := got.Body.String() + log; !strings.Contains(said, fmt.Sprint(p.limit)) || len(said) > 2000 {
					t.Errorf("%d bytes: neither answer nor log names the limit in a few words: %.2000s", n, said)
				}
			}
		})
	}
}
