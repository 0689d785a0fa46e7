package httpkey_test

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/yekbar-go/yekbar/httpkey"
)

// The client of the manual orders once, whatever happens between it and the server. A
// client that gives up at such an answer, and orders again with a new key, orders twice.
func TestTheClientOfTheManualOrdersOnceBehindAProxy(t *testing.T) {
	t.Parallel()
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
	}
	// Each of these replaces the first answer, after COMMIT.
	for name, fault := range map[string]http.HandlerFunc{
		"a lost connection gives 502": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"half an answer": func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusCreated)
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		},
		"408": status(408), "429": status(429), "500": status(500), "503 without Retry-After": status(503), "504": status(504), "524": status(524),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for newKey, want := range map[bool]int32{false: 1, true: 2} {
				s := newShop(t, httpkey.Config{Caller: httpkey.Anyone})
				next, broken := s.server.Config.Handler, atomic.Bool{}
				s.server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if broken.CompareAndSwap(false, true) {
						next.ServeHTTP(httptest.NewRecorder(), r)
						fault(w, r)
						return
					}
					next.ServeHTTP(w, r)
				})
				proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.server.Listener.Addr().String()})
				proxy.Transport, proxy.ErrorLog = s.server.Client().Transport, slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
				front := httptest.NewServer(proxy)
				defer front.Close()

				answer, err := sendOrder(t.Context(), front, "k")
				for key, tries := "k", 1; mustRepeat(answer, err) && tries < 5; tries++ {
					if newKey {
						key += "k"
					}
					answer, err = sendOrder(t.Context(), front, key)
				}
				if err != nil || answer.StatusCode != http.StatusCreated {
					t.Errorf("the last answer is %v, %v", answer, err)
				}
				s.wantCalls(want)
			}
		})
	}
}

// sendOrder returns an answer whose body is read and closed.
func sendOrder(ctx context.Context, to *httptest.Server, key string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to.URL+"/orders", strings.NewReader("item=tea"))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Idempotency-Key", key)
	answer, err := to.Client().Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	_, err = io.ReadAll(answer.Body)
	return answer, err
}

func TestTheClientOfTheManualStopsAtAFinalAnswer(t *testing.T) {
	t.Parallel()
	for _, status := range []int{200, 201, 400, 401, 409, 413, 422} {
		if mustRepeat(&http.Response{StatusCode: status}, nil) {
			t.Errorf("it repeats after %d", status)
		}
	}
	if !mustRepeat(&http.Response{StatusCode: http.StatusConflict, Header: http.Header{"Retry-After": {"1"}}}, nil) {
		t.Error("it stops while the first request runs")
	}
}
