package sqsbroker

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A forgetfulListener accepts connections that send nothing once era has changed.
type forgetfulListener struct {
	net.Listener
	era atomic.Int64
}

type forgottenConn struct {
	net.Conn
	isForgotten func() bool
}

func (l *forgetfulListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	era := l.era.Load()
	return &forgottenConn{conn, func() bool { return l.era.Load() != era }}, err
}

func (c *forgottenConn) Write(p []byte) (int, error) {
	if c.isForgotten() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestASilentHTTP2ConnectionIsReplaced(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for a ping")
	}
	t.Parallel()
	server := httptest.NewUnstartedServer(nil)
	queue := &service{refuse: func(_, _ string) string { return "silence" }, calls: map[string]int{}}
	var lastClient atomic.Value
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor != 2 {
			t.Errorf("the client speaks %s", r.Proto)
		}
		lastClient.Store(r.RemoteAddr)
		queue.ServeHTTP(w, r)
	})
	listener := &forgetfulListener{Listener: server.Listener}
	server.Listener = listener
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p, err := OpenPublisher(ctx, "sqs://ada:lovelace@"+listener.Addr().String()+"/orders?region=us-east-1&tls_insecure=testing")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Close(ctx) }()

	listener.era.Add(1)
	for first := lastClient.Load(); lastClient.Load() == first; {
		if err := p.Publish(ctx, []*yekbar.Message{{ID: "a", Topic: "orders"}}); ctx.Err() != nil {
			t.Fatalf("after a minute, the publisher still uses the silent connection: %v", err)
		}
	}
}
