package httpkey_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A framing is one way in which a body reaches the server.
type framing struct {
	name          string
	http2, length bool
	header        []string
}

var framings = []framing{
	{name: "Content-Length", length: true},
	{name: "chunked"},
	{name: "chunked after 100 Continue", header: []string{"Expect: 100-continue"}},
	{name: "HTTP2 with a length", http2: true, length: true},
	{name: "HTTP2 without a length", http2: true},
}

// behind runs test for each framing, with a shop behind the middleware. send posts a
// body with the key "k".
func behind(t *testing.T, name string, middleware func(*http.Request), test func(s *shop, send func(body, contentType string) reply)) {
	for _, f := range framings {
		t.Run(name+"/"+f.name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t, httpkey.Config{})
			next := s.server.Config.Handler
			s.server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if (r.ProtoMajor == 2) != f.http2 || (r.ContentLength >= 0) != f.length {
					t.Errorf("the request has the protocol %s and the length %d", r.Proto, r.ContentLength)
				}
				r = r.WithContext(r.Context())
				middleware(r)
				next.ServeHTTP(w, r)
			}))
			protocols := new(http.Protocols)
			protocols.SetHTTP1(!f.http2)
			protocols.SetUnencryptedHTTP2(f.http2)
			s.server.Config.Protocols = protocols
			s.server.Start()
			defer s.server.Close()
			s.server.Client().Transport.(*http.Transport).Protocols = protocols
			test(s, func(body, contentType string) reply {
				r := s.request("/orders", body, append([]string{"Idempotency-Key: k", "Content-Type: " + contentType}, f.header...)...)
				if !f.length {
					r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), -1
				}
				got, err := s.do(r)
				if err != nil {
					t.Fatal(err)
				}
				return got
			})
		})
	}
}

// A countingBody is a wrapper of which httpkey knows nothing.
type countingBody struct{ io.ReadCloser }

func drain(r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }

func readStart(r *http.Request) { _, _ = io.ReadFull(r.Body, make([]byte, 9)) }

func restore(r *http.Request) {
	b, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(b))
}

func wrap(r *http.Request) { r.Body = countingBody{r.Body} }

func limit(r *http.Request) { r.Body = http.MaxBytesReader(nil, r.Body, 1000) }

func steps(all ...func(*http.Request)) func(*http.Request) {
	return func(r *http.Request) {
		for _, step := range all {
			step(r)
		}
	}
}

// Without its whole body, a request can't be told from another one with the same key.
func TestABodyWithMissingBytesIsRefused(t *testing.T) {
	t.Parallel()
	const form, multipart = "application/x-www-form-urlencoded", "multipart/form-data; boundary=b"
	const parts = "--b\r\nContent-Disposition: form-data; name=amount\r\n\r\n10\r\n--b--\r\n"
	for name, c := range map[string]struct {
		middleware        func(*http.Request)
		body, contentType string
	}{
		"read":                      {drain, "amount=10", ""},
		"read and closed":           {steps(drain, func(r *http.Request) { _ = r.Body.Close() }), "amount=10", ""},
		"read and removed":          {steps(drain, func(r *http.Request) { r.Body = http.NoBody }), "amount=10", ""},
		"read and set to nil":       {steps(drain, func(r *http.Request) { r.Body = nil }), "amount=10", ""},
		"read through wrappers":     {steps(wrap, limit, drain), "amount=10", ""},
		"restored and read again":   {steps(restore, drain), "amount=10", ""},
		"read in part":              {readStart, "amount=10&to=bob", form},
		"limited and read in part":  {steps(limit, readStart), "amount=10&to=bob", form},
		"restored and read in part": {steps(restore, readStart), "amount=10&to=bob", form},
		"decoded":                   {func(r *http.Request) { _ = json.NewDecoder(r.Body).Decode(new(any)) }, `{"amount":10}` + strings.Repeat("\n", 9000), ""},
		"ParseForm on a copy":       {func(r *http.Request) { _ = r.WithContext(r.Context()).ParseForm() }, "amount=10", form},
		"ParseMultipartForm":        {func(r *http.Request) { _ = r.ParseMultipartForm(1000) }, parts + strings.Repeat("\r\n", 9000), multipart},
		"an unknown reader":         {steps(drain, func(r *http.Request) { r.Body = io.NopCloser(io.MultiReader()) }), "amount=10", form},
	} {
		behind(t, name, c.middleware, func(s *shop, send func(string, string) reply) {
			got := send(c.body, c.contentType)
			s.wantCalls(0)
			if name == "read and closed" && got.status == http.StatusBadRequest {
				return // HTTP/2 doesn't export its error for a closed body
			}
			s.wantStatus(got, http.StatusInternalServerError)
			if !strings.Contains(s.log.String(), "move the middleware") {
				s.Errorf("the log doesn't say what to do: %s", &s.log)
			}
		})
	}
}

func TestMiddlewareMayReplaceTheBody(t *testing.T) {
	t.Parallel()
	plain := func(s string) string { return s }
	for name, c := range map[string]struct {
		middleware func(*http.Request)
		encode     func(string) string
	}{
		"untouched": {steps(), plain},
		"wrapped":   {steps(limit, wrap), plain},
		"restored":  {restore, plain},
		"parsed and restored": {func(r *http.Request) {
			var b bytes.Buffer
			r.Body = io.NopCloser(io.TeeReader(r.Body, &b))
			_ = r.ParseForm()
			r.Body = io.NopCloser(&b)
		}, plain},
		"peeked at": {func(r *http.Request) {
			start := make([]byte, 3)
			_, _ = io.ReadFull(r.Body, start)
			r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(start), r.Body))
		}, plain},
		"made shorter": {func(r *http.Request) {
			b, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(bytes.TrimSpace(b)))
		}, func(s string) string { return "   " + s }},
		"a prefix removed, with the new length": {steps(readStart, func(r *http.Request) { r.ContentLength = 9 }), func(s string) string { return "signature" + s }},
		"decompressed": {func(r *http.Request) { r.Body, _ = gzip.NewReader(r.Body) }, func(s string) string {
			var b bytes.Buffer
			w := gzip.NewWriter(&b)
			_, _ = io.WriteString(w, s)
			_ = w.Close()
			return b.String()
		}},
	} {
		behind(t, name, c.middleware, func(s *shop, send func(string, string) reply) {
			var got []string
			for _, body := range []string{"amount=10", "amount=10", "amount=99"} {
				r := send(c.encode(body), "application/x-www-form-urlencoded")
				got = append(got, fmt.Sprint(r.status, r.replayed()))
			}
			if stored, _ := s.store.Get("order 1"); fmt.Sprint(got) != "[201 false 201 true 422 false]" || string(stored) != "amount=10" {
				s.Errorf("the answers are %v, and the function got %q", got, stored)
			}
		})
	}
}

// Proxies and HTTP/2 clients send empty bodies without a length.
func TestAnEmptyBodyNeedsNoLength(t *testing.T) {
	t.Parallel()
	for name, middleware := range map[string]func(*http.Request){"untouched": steps(), "wrapped": steps(limit, wrap), "restored": restore} {
		behind(t, name, middleware, func(s *shop, send func(string, string) reply) {
			for range 2 {
				s.wantStatus(send("", "application/json"), http.StatusCreated)
			}
			s.wantCalls(1)
		})
	}
}

// The files belong to the middleware that has parsed the form, and the next call needs them.
func TestTheFilesOfMiddlewareStay(t *testing.T) {
	t.Parallel()
	const body = "--b\r\nContent-Disposition: form-data; name=f; filename=f\r\n\r\ncontent\r\n--b--\r\n"
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
	if err := r.ParseMultipartForm(0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.MultipartForm.RemoveAll() })
	r.Body = io.NopCloser(strings.NewReader(body))
	h, err := httpkey.New("shop", memtest.New(), func(http.ResponseWriter, *http.Request, *memstore.Tx) error { return nil },
		httpkey.Config{Caller: httpkey.Anyone, Optional: true})
	if err != nil {
		t.Fatal(err)
	}
	h.ServeHTTP(httptest.NewRecorder(), r)
	f, _, err := r.FormFile("f")
	if err != nil {
		t.Fatal(err)
	}
	_ = f.Close()
}
