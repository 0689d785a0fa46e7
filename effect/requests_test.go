package effect_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
)

// A caller sends the requests of a call.
type caller struct {
	ctx    context.Context
	client *http.Client
	server string
	key    string
}

// send sends a request such as "POST 200", which gets that answer. "POST cut" gets none, and
// "POST down" no connection.
func (c caller) send(request string) error {
	method, path, _ := strings.Cut(request, " ")
	if path == "down" {
		c.server = "http://" + closedPort
	}
	r, err := http.NewRequestWithContext(c.ctx, method, c.server+"/"+path, strings.NewReader("order"))
	if err != nil {
		return err
	}
	if c.key != "" {
		r.Header.Set("Idempotency-Key", c.key)
	}
	response, err := c.client.Do(r)
	if err != nil {
		return err
	}
	return errors.Join(response.Body.Close(), errors.New(response.Status))
}

// all sends requests and returns the last error, as a library does that tries again.
func (c caller) all(requests ...string) (err error) {
	for _, r := range requests {
		err = c.send(r)
	}
	return err
}

func (c caller) with(ctx context.Context) caller { c.ctx = ctx; return c }
func (c caller) by(client *http.Client) caller   { c.client = client; return c }

// A call is made again only if none of its requests can have taken effect.
func TestACallIsNotDoneOnlyIfAllItsRequestsAre(t *testing.T) {
	const again, unclear = true, false
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, err := strconv.Atoi(strings.TrimPrefix(r.URL.Path, "/"))
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Location", "http://"+closedPort)
		w.WriteHeader(status)
	}))
	defer s.Close()
	background, another := context.Background(), effect.HTTPClient(s.Client())
	retrying := effect.HTTPClient(&http.Client{Transport: transportFunc(func(r *http.Request) (*http.Response, error) {
		first := r.Clone(r.Context())
		first.URL.Path, first.Body, first.ContentLength = "/cut", nil, 0
		_, _ = s.Client().Transport.RoundTrip(first)
		return s.Client().Transport.RoundTrip(r)
	})})
	proxy, _ := url.Parse(s.URL)
	proxied := effect.HTTPClient(&http.Client{Transport: &http.Transport{Proxy: http.ProxyURL(proxy), DisableKeepAlives: true}})
	following := effect.HTTPClient(s.Client())
	following.CheckRedirect = nil
	for _, c := range []struct {
		name  string
		again bool
		do    func(caller) error
	}{
		{"no connection", again, func(c caller) error { return c.all("POST down", "POST down") }},
		{"no connection, without the context", again, func(c caller) error { return c.with(background).send("POST down") }},
		{"a proxy that opens no tunnel", again, func(c caller) error {
			c.server = "https://" + closedPort
			return c.by(proxied).send("POST 200")
		}},
		{"refusals", again, func(c caller) error { return effect.NotDone(c.all("POST down", "POST 429", "POST 429")) }},
		{"a refusal with 503", again, func(c caller) error { return effect.NotDone(c.all("POST 429", "POST 503")) }},
		{"a lookup, then a refusal", again, func(c caller) error { return effect.NotDone(c.all("GET 200", "POST 429")) }},
		{"refusals to another kind of client", again, func(c caller) error { return effect.NotDone(c.by(s.Client()).all("POST 429", "POST 429")) }},
		{"a login that is declared harmless", again, func(c caller) error {
			_, _ = c.send("POST 200"), c.by(s.Client()).send("POST 200")
			effect.NothingDone(c.ctx)
			return c.send("POST down")
		}},
		{"other work uses another client", again, func(c caller) error {
			_ = c.with(background).by(another).send("POST 200")
			return c.send("POST down")
		}},
		{"a server's handler uses the same client", again, func(c caller) error {
			_ = c.with(context.WithValue(background, http.ServerContextKey, s.Config)).send("POST 200")
			return c.send("POST down")
		}},

		{"a charge, then no connection", unclear, func(c caller) error { return c.all("POST 200", "POST down") }},
		{"a charge by GET, then no connection", unclear, func(c caller) error { return c.all("GET 200", "POST down") }},
		{"no answer, then no connection", unclear, func(c caller) error { return effect.Unreachable(c.all("POST cut", "POST down")) }},
		{"no answer, then a refusal", unclear, func(c caller) error { return effect.NotDone(c.all("POST cut", "POST 429")) }},
		{"500, then a refusal", unclear, func(c caller) error { return effect.NotDone(c.all("POST 500", "POST 429")) }},
		{"500, then no connection", unclear, func(c caller) error { return effect.Unreachable(c.all("POST 500", "POST down")) }},
		{"303, then no connection to its target", unclear, func(c caller) error { return effect.NotDone(c.all("POST 303", "GET down")) }},
		{"a charge, then a refusal", unclear, func(c caller) error { return effect.NotDone(c.all("POST 200", "POST 429")) }},
		{"a charge, then a refusal for ever", unclear, func(c caller) error { return yekbar.Permanent(c.all("POST 200", "POST 400")) }},
		{"a charge, then no connection for ever", unclear, func(c caller) error { return yekbar.Permanent(c.all("POST 200", "POST down")) }},
		{"a charge, then a failure without HTTP", unclear, func(c caller) error { return effect.Unreachable(c.send("POST 200")) }},
		{"a charge, then a request that can't be sent", unclear, func(c caller) error {
			_, c.key = c.send("POST 200"), "\n"
			return c.send("POST 200")
		}},
		{"no connection, then a charge", unclear, func(c caller) error { return errors.Join(c.send("POST down"), c.send("POST 200")) }},
		{"an error that has only the text", unclear, func(c caller) error { return effect.NotDone(errors.New(fmt.Sprint(c.all("POST cut", "POST down")))) }},
		{"303 to a server that is down", unclear, func(c caller) error { return c.by(following).send("POST 303") }},
		{"307 to a server that is down", unclear, func(c caller) error { return c.by(following).send("POST 307") }},
		{"502 of a proxy, then no connection", unclear, func(c caller) error { _ = c.by(proxied).send("POST 502"); return c.send("POST down") }},
		{"a transport that tries again", unclear, func(c caller) error { return effect.NotDone(c.by(retrying).send("POST 429")) }},
		{"a charge by another client", unclear, func(c caller) error { _ = c.by(another).send("POST 200"); return c.send("POST down") }},
		{"a charge by another kind of client", unclear, func(c caller) error { _ = c.by(s.Client()).send("POST 200"); return c.send("POST down") }},
		{"a charge in another goroutine", unclear, func(c caller) error {
			var wg sync.WaitGroup
			defer wg.Wait()
			wg.Go(func() { _ = c.send("POST 200") })
			return c.send("POST down")
		}},
		{"no request has the context", unclear, func(c caller) error { return c.with(background).all("POST 200", "POST down") }},
		{"the charge lacks the context", unclear, func(c caller) error { _ = c.with(background).send("POST 200"); return c.send("POST down") }},
		{"the charge has only the key", unclear, func(c caller) error {
			charge := c.with(background).by(another)
			charge.key = "key of o1"
			_ = charge.send("POST 200")
			return c.send("POST down")
		}},
		{"a charge, then no mail server", unclear, func(c caller) error {
			_ = c.send("POST 200")
			_, err := newMailer("127.0.0.1", "1", "secret").send(c.ctx, someCall())
			return err
		}},
		{"a panic", unclear, func(c caller) error { panic(c.send("POST down")) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			l, client := newLab(t), effect.HTTPClient(s.Client())
			var calls atomic.Int32
			e := l.effect(func(ctx context.Context, _ *effect.Call) ([]byte, error) {
				if calls.Add(1) > 1 {
					return nil, nil
				}
				return nil, yekbar.RetryAfter(c.do(caller{ctx: ctx, client: client, server: s.URL}), time.Nanosecond)
			}, nil, effect.Config{Key: func(m *yekbar.Message) string { return "key of " + m.ID }})
			l.plan(e, order("o1"))
			l.run(e, "o1")
			if c.again {
				l.wantState("o1", yekbar.StateApplied, "")
			} else {
				l.wantState("o1", yekbar.StateDead, yekbar.ReasonUnknown)
			}
		})
	}
}

func TestACardMayBeDeclinedWith200(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer s.Close()
	l, client := newLab(t), effect.HTTPClient(s.Client())
	e := l.effect(func(ctx context.Context, _ *effect.Call) ([]byte, error) {
		return nil, yekbar.Permanent(caller{ctx: ctx, client: client, server: s.URL}.send("POST 200"))
	}, nil, effect.Config{})
	l.plan(e, order("o1"))
	l.run(e, "o1")
	l.wantState("o1", yekbar.StateDead, yekbar.ReasonPermanent)
}

// A DoFunc may turn to a second provider if the first one got nothing. So the error of a
// request must not say that after an earlier one was sent. Other calls don't matter.
func TestARequestKnowsTheOthersOfItsCall(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer s.Close()
	l, client, begun, charged := newLab(t), effect.HTTPClient(s.Client()), make(chan struct{}), make(chan struct{})
	e := l.effect(func(ctx context.Context, call *effect.Call) ([]byte, error) {
		c := caller{ctx: ctx, client: client, server: s.URL}
		if call.ID == "charges" {
			<-begun
			_ = c.send("POST 200")
			close(charged)
		} else {
			close(begun)
			<-charged
		}
		return []byte(kindOf(c.send("POST down"))), nil
	}, put, effect.Config{})
	l.plan(e, order("charges"), order("waits"))
	l.run(e, "charges", "waits")
	l.wantPaid("charges", "unclear")
	l.wantPaid("waits", "not done")
}
