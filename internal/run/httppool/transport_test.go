package httppool_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/memhost"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/httppool"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// A lab has a host, and a transport to it.
type lab struct {
	*testing.T
	host      *memhost.Host
	base      *http.Transport
	transport http.RoundTripper
}

// inLab runs a test over HTTP/1 and HTTP/2. Each answer takes the given time.
func inLab(t *testing.T, answerAfter time.Duration, test func(*lab)) {
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("HTTP", version), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				host := memhost.Start(t, func(http.ResponseWriter, *http.Request) { wait.For(t.Context(), answerAfter) })
				base := host.Transport(version)
				test(&lab{t, host, base, httppool.Transport{Base: base}})
			})
		})
	}
}

// post begins n requests with a pause after each, and returns how many have failed.
func (l *lab) post(n int, pause time.Duration) int {
	var failed atomic.Int32
	var running sync.WaitGroup
	for range n {
		running.Go(func() {
			ctx, cancel := context.WithTimeout(l.Context(), 30*time.Second)
			defer cancel()
			r := must.Get(http.NewRequestWithContext(ctx, http.MethodPost, memhost.URL, strings.NewReader("order")))
			response, err := l.transport.RoundTrip(r)
			if err != nil {
				failed.Add(1)
				return
			}
			response.Body.Close()
		})
		wait.For(l.Context(), pause)
	}
	running.Wait()
	return int(failed.Load())
}

func (l *lab) want(what string, got, want int) {
	l.Helper()
	if got != want {
		l.Errorf("%d %s, want %d", got, what, want)
	}
}

const quickly = 50 * time.Millisecond

func TestSilentConnectionsGetRequestsForOneSecond(t *testing.T) {
	inLab(t, quickly, func(l *lab) {
		for range 3 { // the connections of a copy can go silent too
			l.post(16, 0)
			l.host.Vanish(0)
			l.want("failed requests", l.post(50, 600*time.Millisecond), 2)
		}
	})
}

func TestAPlainTransportGoesOnUsingSilentConnections(t *testing.T) {
	inLab(t, quickly, func(l *lab) {
		l.transport = l.base
		l.post(16, 0)
		l.host.Vanish(0)
		l.want("failed requests", l.post(16, 600*time.Millisecond), 16)
	})
}

func TestRareRequestsDoNotReturnToASilentConnection(t *testing.T) {
	inLab(t, quickly, func(l *lab) {
		l.post(16, 0)
		l.host.Vanish(0)
		l.want("failed requests", l.post(5, 5*time.Minute), 1)
	})
}

func TestAQuickServerKeepsItsConnection(t *testing.T) {
	inLab(t, quickly, func(l *lab) {
		l.post(20, 15*time.Second)
		made, _ := l.host.Connections()
		l.want("connections", made, 1)
	})
}

func TestASlowServerAnswersAllAndConnectionsDoNotPileUp(t *testing.T) {
	inLab(t, 29*time.Second, func(l *lab) {
		l.want("failed requests", l.post(50, 3*time.Second), 0)

		wait.For(l.Context(), 2*time.Second)
		l.transport.(httppool.Transport).CloseIdleConnections()
		synctest.Wait()
		_, open := l.host.Connections()
		l.want("open connections", open, 0)
	})
}

func TestRunningRequestsOutlastAHiccup(t *testing.T) {
	inLab(t, quickly, func(l *lab) {
		l.post(4, 0)
		l.host.Stall(28 * time.Second)
		failed := make(chan int)
		go func() { failed <- l.post(4, 0) }()

		wait.For(l.Context(), 2*time.Second)
		l.post(1, 0) // it leaves their connections behind
		l.want("failed requests", <-failed, 0)
	})
}

func TestALimitOfConnectionsWins(t *testing.T) {
	inLab(t, 5*time.Second, func(l *lab) {
		l.base.MaxConnsPerHost = 1
		l.post(4, 2*time.Second)
		made, _ := l.host.Connections()
		l.want("connections", made, 1)
	})
}

// The manual recommends this setting for transports that can't be copied.
func TestOwnPingsEndASilentConnection(t *testing.T) {
	inLab(t, quickly, func(l *lab) {
		transport := l.base
		transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: 15 * time.Second, PingTimeout: 15 * time.Second}
		l.transport = httppool.Transport{Base: struct{ http.RoundTripper }{transport}}

		l.post(1, 0)
		l.host.Vanish(0)
		l.want("failed requests", l.post(3, 31*time.Second), 1)
	})
}

func TestTheDefaultTransportIsFollowedAndNotTrustedAfterARest(t *testing.T) {
	original := http.DefaultTransport
	defer func() { http.DefaultTransport = original }()

	inLab(t, quickly, func(l *lab) {
		http.DefaultTransport = l.base // each lab has another
		l.transport = httppool.Transport{}
		l.want("failed requests", l.post(16, 0), 0)

		l.host.Vanish(0)
		wait.For(l.Context(), 11*time.Second)
		l.want("failed requests after the rest", l.post(16, 0), 0)
	})
}

// A transport that may speak HTTP/2 registers that protocol for https. It still sends by itself.
func TestSilentConnectionsOfHTTPSAreAvoidedToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := memhost.Start(t, func(http.ResponseWriter, *http.Request) { wait.For(t.Context(), quickly) })
		base := host.Transport(1)
		base.Protocols.SetHTTP2(true)
		base.DialTLSContext = base.DialContext // the host has no TLS

		l := &lab{T: t, transport: withScheme{"https", httppool.Transport{Base: base}}}
		l.want("failed requests at first", l.post(16, 0), 0)
		host.Vanish(0)
		l.want("failed requests", l.post(50, 600*time.Millisecond), 2)
	})
}

// A copy of a transport lacks its registered protocols.
func TestARegisteredProtocolKeepsItsRequests(t *testing.T) {
	for _, scheme := range []string{"unix", "http", "https"} {
		synctest.Test(t, func(t *testing.T) {
			host := memhost.Start(t, func(http.ResponseWriter, *http.Request) { wait.For(t.Context(), 5*time.Second) })
			base := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }}
			base.RegisterProtocol(scheme, withScheme{"http", host.Transport(1)})

			l := &lab{T: t, transport: withScheme{scheme, httppool.Transport{Base: base}}}
			l.want("failed requests for "+scheme, l.post(4, 2*time.Second), 0)
		})
	}
}

// withScheme passes requests on with another scheme.
type withScheme struct {
	scheme string
	next   http.RoundTripper
}

func (w withScheme) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme = w.scheme
	return w.next.RoundTrip(r)
}

// http2.ConfigureTransport of golang.org/x/net sets TLSNextProto, with functions that lead to one
// pool of connections. This test takes such functions from another transport.
func TestTheCopyOfAConfiguredTransportHasItsOwnConnections(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.Proto, " ", r.RemoteAddr)
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()

	ask := func(transport *http.Transport) string {
		t.Cleanup(transport.CloseIdleConnections)
		response := must.Get(transport.RoundTrip(must.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil))))
		defer response.Body.Close()
		return string(must.Get(io.ReadAll(response.Body)))
	}
	owner := server.Client().Transport.(*http.Transport)
	first := ask(owner)

	configured := &http.Transport{TLSClientConfig: owner.TLSClientConfig, TLSNextProto: owner.TLSNextProto}
	if second := ask(httppool.Clone(configured)); second == first || !strings.HasPrefix(second, "HTTP/2.0") {
		t.Errorf("the transport has used %s, and its copy %s; want HTTP/2 on another connection", first, second)
	}
}

func TestTheCopyOfAZeroTransportSpeaksHTTP2(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Proto) }))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()

	clone := httppool.Clone(&http.Transport{})
	defer clone.CloseIdleConnections()
	clone.TLSClientConfig.RootCAs = server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	response, err := clone.RoundTrip(must.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)))
	must.Succeed(t, err)
	defer response.Body.Close()
	if got := string(must.Get(io.ReadAll(response.Body))); got != "HTTP/2.0" {
		t.Errorf("the server got %s", got)
	}
}
