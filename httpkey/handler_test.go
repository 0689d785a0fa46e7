package httpkey_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A repeat gets the first answer, except for the headers that belong to it alone.
func TestARepeatGetsTheFirstAnswer(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{})
	s.serve = func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
		h := w.Header()
		h.Set("Location", "/orders/1")
		h.Set("Content-Disposition", "inline; filename=\"caf\xe9\"") // Latin-1, as old clients want it
		h.Set("Set-Cookie", "session=secret")
		h.Add("Link", "</a>; rel=next")
		h.Add("Link", "</b>; rel=last")
		w.WriteHeader(http.StatusAccepted)
		h.Set("Too-Late", "x")
		_, err := io.WriteString(w, "line 1\r\n\r\nline 2 \x00\xff")
		return err
	}
	first, second := s.order("k", "x"), s.order("k", "x")
	s.wantCalls(1)
	if first.replayed() || !second.replayed() {
		t.Errorf("marked as replayed: %v and %v, want false and true", first.replayed(), second.replayed())
	}
	if first.header.Get("Set-Cookie") == "" || second.header.Get("Set-Cookie") != "" {
		t.Error("only the first answer must have the cookie")
	}
	if first.header.Get("Too-Late") != "" {
		t.Error("a header was sent that was set after WriteHeader")
	}
	if len(first.header.Values("Link")) != 2 || first.header.Get("Content-Type") == "" {
		t.Errorf("headers are missing: %v", first.header)
	}
	for _, own := range []string{"Date", "Set-Cookie", "Idempotency-Replayed"} {
		first.header.Del(own)
		second.header.Del(own)
	}
	if fmt.Sprint(first) != fmt.Sprint(second) || first.status != http.StatusAccepted {
		t.Errorf("the first answer is %v, the second %v", first, second)
	}
}

// The draft standard wants keys in quotes, and most clients send none. Both mean
// the same key.
func TestKeys(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{})
	for _, same := range [][]string{{`k1`, `"k1"`}, {`a"b\c`, `"a\"b\\c"`}} {
		for i, key := range same {
			if got := s.order(key, "x"); got.status != http.StatusCreated || got.replayed() != (i > 0) {
				t.Errorf("key %s: %d %s, replayed: %v", key, got.status, got.body, got.replayed())
			}
		}
	}
	calls := s.calls.Load()
	for _, bad := range []string{"", `""`, `"`, `"a`, `"a"b"`, `"a\b"`, `"a\`, "a b", "é", strings.Repeat("x", 256)} {
		s.wantStatus(s.order(bad, "x"), http.StatusBadRequest)
	}
	s.wantStatus(s.post("/orders", "x"), http.StatusBadRequest)
	s.wantStatus(s.post("/orders", "x", "Idempotency-Key: a", "Idempotency-Key: b"), http.StatusBadRequest)
	s.wantCalls(calls)
	s.wantStatus(s.order(strings.Repeat("x", 255), "x"), http.StatusCreated)
}

// A key in quotes is an Item of RFC 8941: it may have spaces, and its parameters are ignored.
func TestKeysAsStructuredFields(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{})
	for _, same := range [][]string{
		{`a`, `"a";v=1`, `"a"; v=-1.5;w`, `"a";s="x;\"y";t=*b/c:d;b=:aGk=:;f=?0;d=@1;u=%"%c3%a9"`},
		{`"a b"`, `"a b";v=2`}, {`"a  b"`}, {`"a "`}, {`" a"`}, {`a;v=1`, `"a;v=1"`}, {`"a\\";v`, `a\`},
	} {
		for i, key := range same {
			if got := s.order(key, "x"); got.status != http.StatusCreated || got.replayed() != (i > 0) {
				t.Errorf("key %s: %d %s, replayed: %v", key, got.status, got.body, got.replayed())
			}
		}
	}
	for _, bad := range []string{`" "`, `"";v=1`, "\"a\tb\"", `"a";`, `"a";V=1`, `"a" ;v=1`, `"a";v=`, `"a";v="`, `"a";v=1 x`, `"a", "b"`, `"a";v=1, "b"`} {
		s.wantStatus(s.order(bad, "x"), http.StatusBadRequest)
	}
}

// A function may copy text of the request into a header.
func TestHeadersOfAnAnswerStayText(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{})
	s.serve = func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
		w.Header().Set("Name", "a\x00b\x1bc\x7fd\r\nInjected: e\tf\xff")
		w.Header()["No name\r\n"] = []string{"x"}
		w.Header()["set-cookie"] = []string{"session=secret"}
		return nil
	}
	for _, cookie := range []string{"session=secret", ""} {
		got := s.order("k", "x")
		if got.status != http.StatusOK || got.header.Get("Name") != "a b c d  Injected: e\tf\xff" || got.header.Get("Set-Cookie") != cookie {
			t.Errorf("the answer is %d with the headers %q", got.status, got.header)
		}
	}
	s.wantCalls(1)
}

func TestAnErrorThatQuotesTheRequestIsLoggedShort(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{})
	s.serve = func(http.ResponseWriter, *http.Request, *memstore.Tx) error {
		return errors.New("no article \u202e" + strings.Repeat("x", 512<<10))
	}
	s.wantStatus(s.order("k", "x"), http.StatusInternalServerError)
	if log := s.log.String(); len(log) > 16<<10 || !strings.Contains(log, "no article") || strings.Contains(log, "\u202e") {
		t.Errorf("the log has %d bytes: %.200q", len(log), log)
	}
}

func TestRequestsWithoutAKeyCanBeAllowed(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{Optional: true})
	for range 2 {
		s.wantStatus(s.post("/orders", "x"), http.StatusCreated)
	}
	s.wantCalls(2)
	s.wantStatus(s.order("a b", "x"), http.StatusBadRequest)
}

// These requests never reach the function.
func TestRefusedRequests(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{MaxBody: 10})
	s.wantStatus(s.post("/orders", "x", "Idempotency-Key: k", "User: "), http.StatusUnauthorized)
	s.wantStatus(s.order("k", "01234567890"), http.StatusRequestEntityTooLarge)
	chunked := s.request("/orders", "", "Idempotency-Key: k")
	chunked.Body, chunked.ContentLength = io.NopCloser(strings.NewReader("01234567890")), -1
	if got, err := s.do(chunked); err != nil || got.status != http.StatusRequestEntityTooLarge {
		t.Errorf("a body of unknown length that is too large: %d, %v", got.status, err)
	}
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodOptions} {
		r := s.request("/orders", "", "Idempotency-Key: k")
		r.Method, r.Body = method, http.NoBody
		if got, err := s.do(r); err != nil || got.status != http.StatusMethodNotAllowed || got.header.Get("Allow") == "" {
			t.Errorf("%s: %d, %v", method, got.status, err)
		}
	}
	s.wantCalls(0)
	s.wantStatus(s.order("k", "0123456789"), http.StatusCreated)
}

// If other middleware has read the body, another body can't be noticed.
func TestABodyThatWasReadBefore(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{})
	next := s.server.Config.Handler
	s.server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = r.FormValue("method")
		next.ServeHTTP(w, r)
	})
	r := s.request("/orders", "a=1", "Idempotency-Key: k", "Content-Type: application/x-www-form-urlencoded")
	r.ContentLength = -1
	if got, err := s.do(r); err != nil || got.status != http.StatusInternalServerError {
		t.Errorf("%d, %v", got.status, err)
	}
	s.wantCalls(0)
	if !strings.Contains(s.log.String(), "move the middleware") {
		t.Errorf("the log doesn't say what to do: %s", &s.log)
	}
}

// After each of these failures nothing is stored, and the key can be used again, even
// with another body.
func TestAFailureLeavesTheKeyFree(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		serve  memFunc
		status int
	}{
		"ErrIgnored": {func(http.ResponseWriter, *http.Request, *memstore.Tx) error { return yekbar.ErrIgnored }, http.StatusInternalServerError},
		"status 409": {func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
			http.Error(w, "sold out", http.StatusConflict)
			return nil
		}, http.StatusConflict},
		"an error": {func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
			w.WriteHeader(http.StatusCreated)
			return errors.New("password=secret")
		}, http.StatusInternalServerError},
		"an error after a success": {func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
			_, err := io.WriteString(w, "{")
			http.Error(w, "password=secret", http.StatusInternalServerError)
			return err
		}, http.StatusInternalServerError},
		"an answer that is too large": {func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
			_, _ = w.Write(make([]byte, 101)) // a function that ignores the error
			return nil
		}, http.StatusInternalServerError},
		"status 101": {func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
			w.WriteHeader(http.StatusSwitchingProtocols)
			return nil
		}, http.StatusInternalServerError},
		"the database is unavailable": {func(http.ResponseWriter, *http.Request, *memstore.Tx) error {
			return fmt.Errorf("password=secret: %w", yekbar.ErrUnavailable)
		}, http.StatusServiceUnavailable},
		"the function waits for another message": {func(http.ResponseWriter, *http.Request, *memstore.Tx) error {
			return yekbar.ErrInFlight
		}, http.StatusServiceUnavailable},
		"the function claims another ID, which is taken": {func(_ http.ResponseWriter, r *http.Request, _ *memstore.Tx) error {
			cause, _ := yekbar.CauseFrom(r.Context())
			return &yekbar.ConflictError{Consumer: cause.Consumer, MessageID: "another"}
		}, http.StatusInternalServerError},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t, httpkey.Config{MaxBody: 100})
			works := s.serve
			s.serve = c.serve
			got := s.order("k", "x")
			s.wantStatus(got, c.status)
			if strings.Contains(got.body, "secret") {
				t.Errorf("the answer has the error's text: %s", got.body)
			}
			if (got.header.Get("Retry-After") != "") != (c.status == http.StatusServiceUnavailable) {
				t.Errorf("Retry-After is %q", got.header.Get("Retry-After"))
			}
			if s.stored(1) {
				t.Error("the change was committed")
			}
			s.serve = works
			calls := int(s.calls.Load())
			if got = s.order("k", "y"); got.status != http.StatusCreated || got.replayed() || !s.stored(calls+1) {
				t.Errorf("the key can't be used again: %d %s, replayed: %v", got.status, got.body, got.replayed())
			}
		})
	}
}

// A panic reaches the middleware and the server with its own value, because
// http.ErrAbortHandler has a meaning there.
func TestAPanicRollsBack(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		value  any
		logged bool
	}{{http.ErrAbortHandler, false}, {"a fault", true}} {
		s := newShop(t, httpkey.Config{})
		next := s.server.Config.Handler
		recovered := make(chan any, 10)
		s.server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer func() {
				if v := recover(); v != nil {
					recovered <- v
					w.WriteHeader(http.StatusTeapot)
				}
			}()
			next.ServeHTTP(w, r)
		})
		works := s.serve
		s.serve = func(http.ResponseWriter, *http.Request, *memstore.Tx) error { panic(c.value) }
		s.wantStatus(s.order("k", "x"), http.StatusTeapot)
		if got := <-recovered; got != c.value {
			t.Errorf("the panic's value is %v, want %v", got, c.value)
		}
		if logged := strings.Contains(s.log.String(), "handler_test.go"); logged != c.logged {
			t.Errorf("the function's stack was logged: %v", logged)
		}
		s.serve = works
		s.wantStatus(s.order("k", "x"), http.StatusCreated)
		if s.stored(1) || !s.stored(2) {
			t.Error("the change of the panic was committed, or that of the repeat was not")
		}
	}
}

// The change is rolled back if the client disconnects before COMMIT.
func TestAClientThatDisconnects(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{})
	works := s.serve
	called, ended := make(chan struct{}), make(chan struct{})
	s.serve = func(_ http.ResponseWriter, r *http.Request, _ *memstore.Tx) error {
		close(called)
		<-r.Context().Done()
		close(ended)
		return nil
	}
	r := s.request("/orders", "x", "Idempotency-Key: k")
	ctx, disconnect := context.WithCancel(r.Context())
	go func() {
		<-called
		disconnect()
	}()
	if _, err := s.do(r.WithContext(ctx)); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	<-ended
	s.serve = works
	if got := s.order("k", "x"); got.status != http.StatusCreated || got.replayed() || s.stored(1) {
		t.Errorf("%d, replayed: %v, committed: %v", got.status, got.replayed(), s.stored(1))
	}
}

func TestABodyThatDoesNotCome(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{})
	handler := s.server.Config.Handler
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Server.ReadTimeout would also count for the headers, which can be late on a busy machine.
		if err := http.NewResponseController(w).SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
			t.Error(err)
		}
		handler.ServeHTTP(w, r)
	}))
	defer slow.Close()
	s.server = slow
	body, end := io.Pipe()
	t.Cleanup(func() { _ = end.Close() })
	r := s.request("/orders", "", "Idempotency-Key: k")
	r.Body, r.ContentLength = body, 5
	if got, err := s.do(r); err != nil || got.status != http.StatusRequestTimeout {
		t.Errorf("%d, %v", got.status, err)
	}
	s.wantCalls(0)
}

// While the first request runs, a repeat is told to come back.
func TestARepeatDuringTheFirstRequest(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{ClaimWait: 1})
	works := s.serve
	called, finish, first := make(chan struct{}), make(chan struct{}), make(chan reply)
	s.serve = func(w http.ResponseWriter, r *http.Request, tx *memstore.Tx) error {
		close(called)
		<-finish
		return works(w, r, tx)
	}
	go func() {
		got, _ := s.do(s.request("/orders", "x", "Idempotency-Key: k"))
		first <- got
	}()
	<-called
	got := s.order("k", "x")
	s.wantStatus(got, http.StatusConflict)
	if got.header.Get("Retry-After") == "" || got.header.Get("Content-Type") != "application/problem+json" {
		t.Errorf("headers: %v", got.header)
	}
	close(finish)
	s.wantStatus(<-first, http.StatusCreated)
	if got := s.order("k", "x"); !got.replayed() {
		t.Errorf("%d, want the stored answer", got.status)
	}
}

// The function finds what an http.Handler finds, apart from streaming.
func TestWhatTheFunctionGets(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{})
	s.serve = func(w http.ResponseWriter, r *http.Request, _ *memstore.Tx) error {
		if r.PathValue("id") != "7" || r.Header.Get("User") != "ann" || r.ContentLength != 4 {
			t.Errorf("the request has the ID %q, the headers %v and the length %d", r.PathValue("id"), r.Header, r.ContentLength)
		}
		if cause, ok := yekbar.CauseFrom(r.Context()); !ok || cause.MessageID != "ann|POST:/orders/{}/cancel k" {
			t.Errorf("the request's context has the cause %+v", cause)
		}
		control := http.NewResponseController(w)
		_, _, err := control.Hijack()
		if !errors.Is(err, http.ErrNotSupported) || !errors.Is(control.Flush(), http.ErrNotSupported) {
			t.Error("Hijack and Flush must fail with http.ErrNotSupported")
		}
		w.WriteHeader(http.StatusEarlyHints)
		w.WriteHeader(http.StatusNoContent)
		w.WriteHeader(http.StatusOK)
		if _, err := w.Write([]byte("x")); !errors.Is(err, http.ErrBodyNotAllowed) {
			t.Errorf("a body after 204: %v", err)
		}
		return nil
	}
	for range 2 {
		s.wantStatus(s.post("/orders/7/cancel", "body", "Idempotency-Key: k"), http.StatusNoContent)
	}
	s.wantCalls(1)
}

// Headers that middleware sets stay, and are those of the present request.
func TestHeadersOfMiddleware(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{})
	next, n := s.server.Config.Handler, 0
	s.server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n++
		w.Header().Set("Request-Id", fmt.Sprint(n))
		w.Header().Set("Vary", "Origin")
		next.ServeHTTP(w, r)
	})
	s.serve = func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
		w.Header().Set("Vary", "Accept")
		return nil
	}
	for want := 1; want <= 2; want++ {
		got := s.order("k", "x")
		if got.header.Get("Request-Id") != fmt.Sprint(want) || fmt.Sprint(got.header["Vary"]) != "[Origin Accept]" {
			t.Errorf("answer %d has the headers %v", want, got.header)
		}
	}
}

// If a function ends its transaction itself, nobody knows what took effect. No
// repeat must run it again, or get an empty answer.
func TestAFunctionThatCommits(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{})
	store := escapingStore{s.store}
	h, err := httpkey.New("escaping", store, func(http.ResponseWriter, *http.Request, *memstore.Tx) error { return nil }, httpkey.Config{Caller: httpkey.Anyone})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders", nil)
		r.Header.Set("Idempotency-Key", "k")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if w.Code != http.StatusInternalServerError || !strings.Contains(w.Body.String(), "in part") {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	}
}

// An escapingStore reports that each function left its transaction.
type escapingStore struct{ *memtest.Store }

func (s escapingStore) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	got, err := s.Store.Attempt(ctx, claims, fn)
	if err == nil && got[0].Fresh {
		return nil, &yekbar.BoundaryError{What: "COMMIT", Escaped: true}
	}
	return got, err
}

// New reports all problems together.
func TestNewReportsAllProblems(t *testing.T) {
	t.Parallel()
	_, err := httpkey.New[*memstore.Tx]("", nil, nil, httpkey.Config{MaxBody: -1, Timeout: -1, Challenge: "a\nb"})
	for _, want := range []string{"name", "store", "Caller", "HandlerFunc", "MaxBody", "Timeout", "Challenge"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error doesn't name %s: %v", want, err)
		}
	}
}
