package effect_test

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
)

func destination(t *testing.T, serve http.HandlerFunc) effect.HTTP {
	s := httptest.NewServer(serve)
	t.Cleanup(s.Close)
	return effect.HTTP{URL: s.URL + "/s3cr3t?token=s3cr3t", Client: s.Client()}
}

func TestHTTPJudgesEveryStatus(t *testing.T) {
	want := map[int]string{401: "unreachable", 407: "unreachable"}
	for kind, statuses := range map[string][]int{"not done": {403, 404, 405, 421, 425, 429}, "permanent": {400, 402, 411, 413, 414, 415, 431}} {
		for _, status := range statuses {
			want[status] = kind
		}
	}
	var requests atomic.Int32
	h := destination(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		status, _ := strconv.Atoi(r.Header.Get("Idempotency-Key"))
		w.Header().Set("Location", "/elsewhere")
		w.Header().Set("Retry-After", "7")
		http.Error(w, "s3cr3t", status)
	})
	check := func(status int, want string) {
		c := someCall()
		c.Key = strconv.Itoa(status)
		_, err := h.Do(t.Context(), c)
		pause, _ := yekbar.RetryPause(err)
		if n := requests.Swap(0); kindOf(err) != want || n != 1 || strings.Contains(fmt.Sprint(err), "s3cr3t") || want == "not done" && pause != 7*time.Second {
			t.Errorf("status %d: %q (%v) after %d requests, with the pause %v; want %q", status, kindOf(err), err, n, pause, want)
		}
	}
	for status := 200; status < 600; status++ {
		if status < 300 {
			want[status] = "answer"
		}
		check(status, cmp.Or(want[status], "unclear"))
	}
	h.Statuses = effect.Statuses{402: effect.AsAnswer, 400: effect.AsUnclear, 503: effect.AsNotDone}
	for status, want := range map[int]string{402: "answer", 400: "unclear", 503: "not done", 401: "unreachable"} {
		check(status, want)
	}
}

func TestHTTPSendsTheCall(t *testing.T) {
	h := destination(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = fmt.Fprintln(w, r.Method, r.URL.Path, r.Header["Request-Id"], r.Header["Content-Type"], string(body))
	})
	h.Method, h.KeyHeader, h.Header = http.MethodPut, "request-id", http.Header{"content-type": {"text/plain"}, "request-id": {"fixed"}}
	h.Prepare = func(r *http.Request, c *effect.Call) error {
		r.URL.Path = "/" + c.ID
		return nil
	}
	if got, err := h.Do(t.Context(), someCall()); string(got) != "PUT /order-1 [k-1] [text/plain] ann@customer.example\n" {
		t.Errorf("the server got %q; %v", got, err)
	}
}

func TestHTTPWithoutAnAnswer(t *testing.T) {
	closed := "http://" + closedPort + "/?token=s3cr3t"
	for text, c := range map[string]struct {
		want string
		effect.HTTP
	}{
		"refused":     {"unreachable", effect.HTTP{URL: closed}},
		"HTTP.URL":    {"unreachable", effect.HTTP{URL: "s3cr3t"}},
		"HTTP.Method": {"unreachable", effect.HTTP{URL: closed, Method: http.MethodGet}},
		"line feed":   {"unreachable", effect.HTTP{URL: closed, Header: http.Header{"Authorization": {"s3cr3t\n"}}}},
		"no token":    {"not done", effect.HTTP{URL: closed, Prepare: func(*http.Request, *effect.Call) error { return errors.New("no token") }}},
		closedPort: {"not done", effect.HTTP{URL: destination(t, http.NotFound).URL, Prepare: func(r *http.Request, _ *effect.Call) error {
			r.URL.Host = closedPort
			return nil
		}}},
		"POST to":    {"unclear", destination(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })},
		"incomplete": {"unclear", destination(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "9") })},
		"MaxAnswer":  {"unclear", destination(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 1<<20+1)) })},
	} {
		if _, err := c.Do(t.Context(), someCall()); kindOf(err) != c.want || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("the call is %q (%v); want %q with %q, and no secret", kindOf(err), err, c.want, text)
		}
	}
}

// A refusal says nothing about an earlier call that got no answer.
func TestHTTPInAWorker(t *testing.T) {
	for _, c := range []struct {
		statuses []int
		repeat   time.Duration
		state    yekbar.State
		reason   string
	}{
		{[]int{429, 401, 404, 200}, 0, yekbar.StateApplied, ""},
		{[]int{503}, 0, yekbar.StateDead, yekbar.ReasonUnknown},
		{[]int{503, 409, 201}, time.Hour, yekbar.StateApplied, ""},
		{[]int{400}, time.Hour, yekbar.StateDead, yekbar.ReasonPermanent},
		{[]int{504, 400}, time.Hour, yekbar.StateDead, yekbar.ReasonUnknown},
	} {
		t.Run(fmt.Sprint(c.statuses), func(t *testing.T) {
			l := newLab(t)
			var requests atomic.Int32
			h := destination(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(c.statuses[requests.Add(1)-1]) })
			e := l.effect(h.Do, nil, effect.Config{Repeat: c.repeat})
			l.plan(e, order("1"))
			l.run(e, "1")
			l.wantState("1", c.state, c.reason)
			if n := int(requests.Load()); n != len(c.statuses) {
				t.Errorf("%d requests", n)
			}
		})
	}
}
