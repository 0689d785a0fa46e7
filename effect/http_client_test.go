package effect_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
)

// A cutter is a server that carries out every POST. If the connection was used before,
// it then cuts it instead of answering.
type cutter struct {
	url        string
	done, cuts atomic.Int32
}

func newCutter(t *testing.T) *cutter {
	c := &cutter{}
	var clients sync.Map
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if key := r.Header.Get("Idempotency-Key"); key != "k-1" {
			t.Errorf("the server got the key %q", key)
		}
		c.done.Add(1)
		if _, used := clients.LoadOrStore(r.RemoteAddr, true); used {
			c.cuts.Add(1)
			panic(http.ErrAbortHandler)
		}
	}))
	t.Cleanup(s.Close)
	c.url = s.URL
	return c
}

func post(ctx context.Context, c *http.Client, url, body string) (status int, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	r.Header.Set("Idempotency-Key", "k-1")
	answer, err := c.Do(r)
	if err != nil {
		return 0, err
	}
	_, err = io.Copy(io.Discard, answer.Body)
	return answer.StatusCode, errors.Join(err, answer.Body.Close())
}

// The client of net/http repeats a POST with a key when a connection that it used
// before breaks. HTTPClient doesn't.
func TestHTTPClientSendsOnce(t *testing.T) {
	for _, c := range []struct {
		name   string
		client func(*http.Client) *http.Client
		once   bool
	}{
		{"HTTPClient", effect.HTTPClient, true},
		{"the client of net/http", func(c *http.Client) *http.Client { return c }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, body := range []string{"order", ""} {
				server := newCutter(t)
				client := c.client(&http.Client{Transport: &http.Transport{}})
				var err error
				posts := int32(0)
				for ; server.cuts.Load() == 0 && posts < 20; posts++ { // on a busy machine, a client may not use its connection again
					if _, err = post(t.Context(), client, server.url, body); err != nil && server.cuts.Load() == 0 {
						t.Fatal(err)
					}
				}
				if c.once && (err == nil || effect.IsNotDone(err)) {
					t.Errorf("the call whose connection was cut returned %v, want an error that leaves its outcome open", err)
				}
				if done := server.done.Load(); (done == posts) != c.once {
					t.Errorf("%d calls with the body %q were carried out %d times", posts, body, done)
				}
				client.CloseIdleConnections()
			}
		})
	}
}

func TestHTTPClientFollowsNoRedirect(t *testing.T) {
	var calls atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
	}))
	defer s.Close()
	status, err := post(t.Context(), effect.HTTPClient(s.Client()), s.URL, "order")
	if status != http.StatusTemporaryRedirect || err != nil || calls.Load() != 1 {
		t.Errorf("status %d, error %v after %d calls; want 307 after one", status, err, calls.Load())
	}
}

// Without a connection nothing was done.
func TestHTTPClientWithoutServer(t *testing.T) {
	if _, err := post(t.Context(), effect.HTTPClient(nil), "http://"+closedPort, "order"); !effect.IsNotDone(err) {
		t.Errorf("the error %v doesn't say that nothing was done", err)
	}
}

// A request that can't be sent to any server is its effect's fault, and stops no others.
func TestHTTPClientWithABadRequest(t *testing.T) {
	p, c := effect.HTTP{URL: "http://" + closedPort}, someCall()
	c.Key += "\n"
	if _, err := p.Do(t.Context(), c); kindOf(err) != "permanent" {
		t.Errorf("with a line feed in its key the call is %q (%v), want permanent", kindOf(err), err)
	}
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// A request that the server got is never reported as not done, whichever transport has
// sent it.
func TestHTTPClientWithOtherTransports(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer s.Close()
	standard := s.Client().Transport
	for name, transport := range map[string]transportFunc{
		"reports no connections": func(r *http.Request) (*http.Response, error) {
			return standard.RoundTrip(r.WithContext(t.Context()))
		},
		"tries a second server, which is down": func(r *http.Request) (*http.Response, error) {
			_, _ = standard.RoundTrip(r)
			r = r.Clone(r.Context())
			r.URL.Host = closedPort
			return standard.RoundTrip(r)
		},
	} {
		if _, err := post(t.Context(), effect.HTTPClient(&http.Client{Transport: transport}), s.URL, ""); err == nil || effect.IsNotDone(err) {
			t.Errorf("with a transport that %s the error is %v, want one that leaves the outcome open", name, err)
		}
	}
}

// A transport that adds the key makes net/http repeat the request.
func TestHTTPClientSendsOnceIfATransportAddsTheKey(t *testing.T) {
	server, standard := newCutter(t), &http.Transport{}
	defer standard.CloseIdleConnections()
	client := effect.HTTPClient(&http.Client{Transport: transportFunc(func(r *http.Request) (*http.Response, error) {
		r = r.Clone(r.Context())
		r.Header.Set("Idempotency-Key", "k-1")
		return standard.RoundTrip(r)
	})})
	var err error
	posts := int32(0)
	for ; server.cuts.Load() == 0 && posts < 20; posts++ {
		_, err = post(t.Context(), client, server.url, "order")
	}
	if done := server.done.Load(); done != posts || kindOf(err) != "unclear" {
		t.Errorf("%d calls were carried out %d times, and the last one is %q", posts, done, kindOf(err))
	}
}

// A lostAnswer is a protocol that reports no connections, and may have done the work.
type lostAnswer struct{}

func (lostAnswer) RoundTrip(*http.Request) (*http.Response, error) { return nil, io.ErrUnexpectedEOF }

func TestAFailureOfARegisteredProtocolIsUnclear(t *testing.T) {
	transport := &http.Transport{}
	transport.RegisterProtocol("unix", lostAnswer{})

	_, err := post(t.Context(), effect.HTTPClient(&http.Client{Transport: transport}), "unix://payments/charge", "order")
	if !errors.Is(err, io.ErrUnexpectedEOF) || yekbar.IsPermanent(err) || effect.IsNotDone(err) {
		t.Errorf("the error is %v; want that it is neither permanent nor one of NotDone", err)
	}
}
