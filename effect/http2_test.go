package effect_test

import (
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/yekbar-go/yekbar/effect"
)

// A resetter is an HTTP/2 server that carries out every request. It answers the first
// one by resetting its stream with PROTOCOL_ERROR, as a proxy does that can't read the
// answer of the server behind it. The server of net/http can't be made to send that.
type resetter struct {
	net.Listener
	thenStops bool // it takes no connection after the reset
	refuses   bool // it doesn't carry out the first request, and says REFUSED_STREAM
	got, done atomic.Int32
}

func newResetter(t *testing.T, thenStops, refuses bool) *resetter {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &resetter{Listener: l, thenStops: thenStops, refuses: refuses}
	var serving sync.WaitGroup
	t.Cleanup(func() {
		l.Close()
		serving.Wait()
	})
	serving.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			t.Cleanup(func() { conn.Close() })
			serving.Go(func() { s.serve(conn) })
		}
	})
	return s
}

// serve speaks the frames of RFC 9113 until the connection is closed.
func (s *resetter) serve(conn net.Conn) {
	const (
		data, headers, reset, settings = 0, 1, 3, 4
		endStream, endHeaders          = 1, 4
		protocolError, refusedStream   = 1, 7
		status200                      = 0x88
	)
	send := func(kind, flags byte, stream []byte, payload ...byte) {
		frame := append([]byte{0, 0, byte(len(payload)), kind, flags}, stream...)
		_, _ = conn.Write(append(frame, payload...))
	}
	_, err := io.CopyN(io.Discard, conn, int64(len("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")))
	send(settings, 0, make([]byte, 4))
	for head := make([]byte, 9); err == nil; {
		if _, err = io.ReadFull(conn, head); err != nil {
			return
		}
		_, err = io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(head)>>8))
		switch kind, flags, stream := head[3], head[4], head[5:]; {
		case kind != data && kind != headers, flags&endStream == 0:
		case s.got.Add(1) == 1 && s.refuses:
			send(reset, 0, stream, 0, 0, 0, refusedStream)
		case s.done.Add(1) > 1 || s.refuses:
			send(headers, endStream|endHeaders, stream, status200)
		default:
			if s.thenStops {
				s.Close()
			}
			send(reset, 0, stream, 0, 0, 0, protocolError)
		}
	}
}

// HTTPClient doesn't repeat a request whose stream was reset, and doesn't report it as not done.
func TestHTTPClientSendsOnceOverHTTP2(t *testing.T) {
	for name, thenStops := range map[string]bool{"the server goes on": false, "the server stops": true} {
		t.Run(name, func(t *testing.T) {
			for _, body := range []string{"order", ""} {
				server := newResetter(t, thenStops, false)
				transport := &http.Transport{Protocols: new(http.Protocols)}
				transport.Protocols.SetUnencryptedHTTP2(true)
				_, err := post(t.Context(), effect.HTTPClient(&http.Client{Transport: transport}), "http://"+server.Addr().String(), body)
				if err == nil || effect.IsNotDone(err) {
					t.Errorf("the call whose stream was reset returned %v, want an error that leaves its outcome open", err)
				}
				if done := server.done.Load(); done != 1 {
					t.Errorf("a call with the body %q was carried out %d times", body, done)
				}
			}
		})
	}
}

// REFUSED_STREAM says that the server did nothing (RFC 9113, 8.7).
func TestHTTPClientKnowsARefusedStream(t *testing.T) {
	for name, body := range map[string]io.Reader{
		"a body":                          strings.NewReader("order"),
		"no body":                         nil,
		"a body that can't be read again": io.MultiReader(strings.NewReader("order")),
	} {
		server := newResetter(t, false, true)
		transport := &http.Transport{Protocols: new(http.Protocols)}
		transport.Protocols.SetUnencryptedHTTP2(true)
		client, url := effect.HTTPClient(&http.Client{Transport: transport}), "http://"+server.Addr().String()
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, body)
		if _, err := client.Do(r); kindOf(err) != "not done" {
			t.Errorf("a refused request with %s is %q: %v", name, kindOf(err), err)
		}
		if _, err := post(t.Context(), client, url, "order"); err != nil || server.got.Load() != 2 {
			t.Errorf("with %s the server got %d requests, want the refused one and the next: %v", name, server.got.Load(), err)
		}
	}
}

// Calls that succeed share a connection, and their answers can be read to the end.
func TestHTTPClientOverTLSAndHTTP2(t *testing.T) {
	var clients sync.Map
	var connections atomic.Int32
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if key := r.Header.Get("Idempotency-Key"); r.ProtoMajor != 2 || key != "k-1" {
			t.Errorf("the server got the key %q over %s", key, r.Proto)
		}
		if _, used := clients.LoadOrStore(r.RemoteAddr, true); !used {
			connections.Add(1)
		}
		_, _ = w.Write(make([]byte, 8<<20)) // more than the client buffers
	}))
	s.EnableHTTP2 = true
	s.StartTLS()
	defer s.Close()
	client := effect.HTTPClient(s.Client())
	for range 3 {
		if status, err := post(t.Context(), client, s.URL, "order"); status != http.StatusOK || err != nil {
			t.Fatalf("status %d, error %v", status, err)
		}
	}
	if n := connections.Load(); n != 1 {
		t.Errorf("three calls used %d connections, want one", n)
	}
}
