package service_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

// newServer returns a server on a free port. address waits until it listens.
func newServer(h http.Handler) (s *http.Server, address func() string) {
	listens := make(chan string, 1)
	return &http.Server{Addr: "127.0.0.1:0", Handler: h, BaseContext: func(l net.Listener) context.Context {
		listens <- l.Addr().String()
		return context.Background()
	}}, sync.OnceValue(func() string { return <-listens })
}

// status returns 0 if no answer came.
func status(c *http.Client, url string) int {
	answer, err := c.Get(url)
	if err != nil {
		return 0
	}
	answer.Body.Close()
	return answer.StatusCode
}

var client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}

func (l lab) await(url string, want int) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	for status(client, "http://"+url) != want {
		if !wait.For(ctx, time.Millisecond) {
			l.t.Fatalf("%s doesn't answer %d", url, want)
		}
	}
}

func TestProbesInAnOutageOfTheBroker(t *testing.T) {
	for hasAPI, ready := range map[bool]int{false: 503, true: 200} {
		l := newLab(t, service.Config{})
		l.Consume("inventory", l.broker.Source("orders"), nothing, yekbar.Config{}, worker.Config{})
		probes, address := newServer(nil)
		l.ServeProbes(probes)
		if hasAPI {
			l.Serve(&http.Server{Addr: "127.0.0.1:0"})
		}
		stop, result := l.start()
		l.await(address()+"/readyz", 200)
		l.await(address()+"/healthz", 200)
		l.broker.SetOutage(true)
		l.await(address()+"/healthz", 503)
		l.await(address()+"/readyz", ready)
		l.await(address()+"/livez", 200)
		stop()
		l.ok(result())
	}
}

func TestARunningRequestIsAnsweredAndTheProbesStopLast(t *testing.T) {
	l := newLab(t, service.Config{RequestGrace: time.Hour})
	step, answered := make(chan bool), make(chan int)
	api, apiAddress := newServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			step <- true
			step <- true
		}
	}))
	probes, address := newServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	l.Serve(api)
	l.ServeProbes(probes)
	stop, result := l.start()
	go func() { answered <- status(client, "http://"+apiAddress()+"/slow") }()
	<-step
	stop()
	l.await(apiAddress(), 0)
	l.await(address()+"/readyz", 503)
	l.await(address()+"/metrics", http.StatusTeapot)
	<-step
	if got := <-answered; got != 200 {
		t.Errorf("the running request got %d", got)
	}
	l.ok(result())
}

func TestARequestOverTLSIsCutAfterItsGrace(t *testing.T) {
	certified := httptest.NewTLSServer(nil)
	defer certified.Close()
	l := newLab(t, service.Config{RequestGrace: time.Millisecond})
	step := make(chan bool)
	api, address := newServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		step <- true
		<-r.Context().Done()
		step <- true
	}))
	api.TLSConfig = certified.TLS.Clone()
	l.Serve(api)
	stop, result := l.start()
	go status(certified.Client(), "https://"+address())
	<-step
	stop()
	l.wantError(result(), "RequestGrace")
	<-step
}
