// Package memhost has an HTTP server in memory whose host can vanish. It works in the virtual time
// of testing/synctest, so tests can keep the default time limits.
package memhost

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// URL is the address of every Host. Only a transport of [Host.Transport] reaches it.
const URL = "http://127.0.0.1:1"

// dialTimeout is that of http.DefaultTransport.
const dialTimeout = 30 * time.Second

// A Host serves HTTP/1 and HTTP/2 without TLS, until the test ends.
type Host struct {
	ctx      context.Context
	accepted chan net.Conn

	mu          sync.Mutex
	made, open  int       // connections
	forgotten   int       // the connections up to this number are silent for good
	silentUntil time.Time // nothing passes before this time
}

// Start starts a host.
func Start(t testing.TB, handler http.HandlerFunc) *Host {
	h := &Host{ctx: t.Context(), accepted: make(chan net.Conn)}
	server := &http.Server{Handler: handler, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = server.Serve(listener{h}) }() // it ends with the test
	return h
}

// Transport returns a new transport that speaks this major version of HTTP to the host.
func (h *Host) Transport(version int) *http.Transport {
	t := &http.Transport{DialContext: h.dial, Protocols: new(http.Protocols), MaxIdleConnsPerHost: 16}
	t.Protocols.SetHTTP1(version == 1)
	t.Protocols.SetUnencryptedHTTP2(version == 2)
	return t
}

// Stall delays all bytes until d has passed. A dial that begins meanwhile never gets an answer.
func (h *Host) Stall(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.silentUntil = time.Now().Add(d)
}

// Vanish silences the open connections for good. New connections can be made after d.
func (h *Host) Vanish(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.silentUntil = time.Now().Add(d)
	h.forgotten = h.made
}

// Connections returns how many connections clients have made, and how many they keep open.
func (h *Host) Connections() (made, open int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.made, h.open
}

// fate says what happens to the next bytes of the connection with this number.
func (h *Host) fate(number int) (delay time.Duration, dropped bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Until(h.silentUntil), number <= h.forgotten
}

func (h *Host) dial(context.Context, string, string) (net.Conn, error) {
	if delay, _ := h.fate(0); delay > 0 {
		wait.For(h.ctx, dialTimeout)
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: context.DeadlineExceeded}
	}

	client, toClient := net.Pipe()
	server, toServer := net.Pipe()
	select {
	case h.accepted <- server:
	case <-h.ctx.Done():
		return nil, net.ErrClosed
	}
	context.AfterFunc(h.ctx, func() {
		toClient.Close()
		toServer.Close()
	})

	h.mu.Lock()
	defer h.mu.Unlock()
	h.made++
	h.open++
	number := h.made
	go h.carry(number, toServer, toClient)
	go func() {
		h.carry(number, toClient, toServer)
		h.mu.Lock()
		defer h.mu.Unlock()
		h.open--
	}()
	return client, nil
}

// carry passes bytes on until from is closed. Like a kernel, it takes them without delay.
func (h *Host) carry(number int, from io.Reader, to io.Writer) {
	packets := make(chan []byte, 1000)
	defer close(packets)
	go func() {
		for packet := range packets {
			if delay, dropped := h.fate(number); !dropped && wait.For(h.ctx, delay) {
				_, _ = to.Write(packet) // the other side may have hung up
			}
		}
	}()

	for {
		packet := make([]byte, 1500)
		n, err := from.Read(packet)
		if err != nil {
			return
		}
		packets <- packet[:n]
	}
}

type listener struct{ host *Host }

func (l listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.host.accepted:
		return conn, nil
	case <-l.host.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (listener) Close() error   { return nil }
func (listener) Addr() net.Addr { return &net.TCPAddr{} }
