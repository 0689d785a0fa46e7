package proxy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/freeport"
)

// A Proxy listens on a port of 127.0.0.1 and passes connections on to a server.
// It is safe for concurrent use.
type Proxy struct {
	servers []string // host and port
	url     url.URL
	wires   func() wire
	release func() error // gives the port up
	reset   bool         // see TCP.Reset
	latency atomic.Int64 // see SetLatency
	wait    sync.WaitGroup

	mu       sync.Mutex
	listener net.Listener // nil while refusing
	armed    []*Armed
	muted    *Armed // nil while replies pass
	links    map[*link]struct{}
	count    int
	turn     int // counts the connections, so that the servers take turns
	silent   bool
	down     bool
	closed   bool
	problems []error
}

// Test is the part of testing.TB that Start needs. The program yekbar uses this package
// too, and should not import testing.
type Test interface {
	Helper()
	Cleanup(func())
	Error(...any)
	Fatal(...any)
}

// Start starts a proxy for the server with this URL (postgres://, mysql://, nats://
// or amqp://). It closes the proxy at the end of the test, which fails if Close
// returns an error.
func Start(t Test, serverURL string) *Proxy {
	t.Helper()
	p, err := New(serverURL)
	return closeAfter(t, p, err)
}

func closeAfter(t Test, p *Proxy, err error) *Proxy {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// New starts a proxy. The caller must close it.
func New(serverURL string) (*Proxy, error) {
	target, err := url.Parse(serverURL)
	if err != nil || target.Port() == "" {
		// The error of url.Parse would contain the password.
		return nil, errors.New("proxy: want a URL like scheme://user:password@host:port/…")
	}
	p := &Proxy{servers: []string{target.Host}, url: *target}
	switch target.Scheme {
	case "postgres", "postgresql":
		p.wires = newPostgreSQLWire
	case "mysql", "mariadb":
		p.wires = newMySQLWire
	case "nats":
		p.wires = newNATSWire
	case "amqp":
		p.wires = newAMQPWire
	default:
		return nil, fmt.Errorf("proxy: the URL's scheme is %q, want postgres, mysql, nats or amqp", target.Scheme)
	}
	return p.open()
}

func (p *Proxy) open() (*Proxy, error) {
	port, err := freeport.Take("127.0.0.1") // it must stay free while the proxy refuses
	if err != nil {
		return nil, fmt.Errorf("proxy: find a port: %w", err)
	}
	p.release = sync.OnceValue(func() error { return freeport.Release(port) })
	p.url.Host, p.links = fmt.Sprint("127.0.0.1:", port), map[*link]struct{}{}
	if err := p.Accept(); err != nil {
		return nil, errors.Join(err, p.release())
	}
	return p, nil
}

// URL returns the server's URL with the proxy's address.
func (p *Proxy) URL() string { return p.url.String() }

// Address returns the proxy's host and port.
func (p *Proxy) Address() string { return p.url.Host }

// Arm adds a fault. Of several armed faults, the first that matches a message happens.
func (p *Proxy) Arm(f Fault) *Armed {
	if f.Do < CutBefore || f.Do > Fail {
		panic("proxy: Fault.Do is missing")
	}
	if f.On == nil {
		f.On = func(Message) bool { return true }
	}
	a := &Armed{fault: f, fired: make(chan struct{}), released: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.armed = append(p.armed, a)
	return a
}

// Watch has see called for each client's message, one call at a time. Call it before Arm.
func (p *Proxy) Watch(see func(Message)) {
	p.Arm(Fault{Do: Delay, On: func(m Message) bool {
		see(m)
		return false
	}})
}

// take returns the fault that happens at m, or nil. That fault is no longer armed.
func (p *Proxy) take(m Message) *Armed {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, a := range p.armed {
		if !a.fault.On(m) {
			continue
		}
		if a.fault.Pass > 0 {
			a.fault.Pass--
			continue
		}
		p.armed = append(p.armed[:i], p.armed[i+1:]...)
		return a
	}
	return nil
}

// Refuse closes the port, so that new connections are refused. Open ones continue.
// Accept opens the port again.
func (p *Proxy) Refuse() error {
	p.mu.Lock()
	l := p.listener
	p.listener = nil
	p.mu.Unlock()
	if l == nil {
		return nil
	}
	return l.Close()
}

// Accept opens the port again after Refuse.
func (p *Proxy) Accept() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return errors.New("proxy: the proxy is closed")
	}
	if p.listener != nil {
		return nil
	}
	l, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp4", p.url.Host)
	if err != nil {
		return fmt.Errorf("proxy: open port %s: %w", p.url.Host, err)
	}
	p.listener = l
	p.wait.Go(func() { p.serve(l) })
	return nil
}

func (p *Proxy) serve(l net.Listener) {
	for {
		client, err := l.Accept()
		switch {
		case err == nil:
			p.wait.Go(func() { p.connect(client) })
		case errors.Is(err, net.ErrClosed):
			return
		case p.reset:
			// To these clients it is one more network failure. A lack of file descriptors passes.
		default:
			p.problem(fmt.Errorf("proxy: accept a connection: %w", err))
			return
		}
	}
}

func (p *Proxy) connect(client net.Conn) {
	server := p.dial()
	if server == nil {
		// The server is down, and so it must look to the client.
		p.hangUp(client)
		return
	}
	distant, err := p.distant(server)
	if err != nil {
		p.problem(fmt.Errorf("proxy: delay a connection: %w", err))
		p.hangUp(client)
		p.hangUp(server)
		return
	}
	l := &link{proxy: p, client: client, server: distant, wire: p.wires(), done: make(chan struct{})}
	p.mu.Lock()
	if p.closed || p.down {
		p.mu.Unlock()
		l.cut()
		return
	}
	p.count++
	l.id = p.count
	l.silent = p.silent
	p.links[l] = struct{}{}
	p.mu.Unlock()

	var both sync.WaitGroup
	both.Go(l.fromClient)
	both.Go(l.fromServer)
	both.Wait()
	<-l.done // a silent link stays after both sides have ended
	p.mu.Lock()
	delete(p.links, l)
	p.mu.Unlock()
}

// dial connects to the next server that accepts a connection. It returns nil if there is
// none, or if the proxy is down.
func (p *Proxy) dial() net.Conn {
	p.mu.Lock()
	down, first := p.down, p.turn
	p.turn++
	p.mu.Unlock()
	if down {
		return nil
	}
	dialer := net.Dialer{Timeout: 10 * time.Second}
	for i := range p.servers {
		if server, err := dialer.Dial("tcp", p.servers[(first+i)%len(p.servers)]); err == nil {
			return server
		}
	}
	return nil
}

func (p *Proxy) hangUp(c net.Conn) {
	socket := c
	if line, ok := c.(*delayLine); ok {
		socket = line.Conn
	}
	if tcp, ok := socket.(*net.TCPConn); ok && p.reset {
		_ = tcp.SetLinger(0) // fails only if the connection has ended
	}
	c.Close()
}

// CutAll cuts all connections, also silent ones. It ends a Mute.
func (p *Proxy) CutAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.cut()
	}
	p.muted = nil
}

// Down cuts all connections, and each new one before it reaches the server. Unlike
// Refuse it keeps the port, so that no other process can take it.
func (p *Proxy) Down() {
	p.mu.Lock()
	p.down = true
	p.mu.Unlock()
	p.CutAll()
}

// Up makes new connections work again after Down.
func (p *Proxy) Up() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = false
}

// Mute drops all that the server sends, on all connections, until CutAll. The clients'
// messages still reach the server. The fault has happened when something was dropped.
func (p *Proxy) Mute() *Armed {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.muted = &Armed{fired: make(chan struct{})}
	return p.muted
}

// mutes reports whether a message of the server must be dropped.
func (p *Proxy) mutes() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.muted == nil {
		return false
	}
	select {
	case <-p.muted.fired:
	default:
		p.muted.fire(nil)
	}
	return true
}

// Silence silences all connections. New ones are silent too, after the TCP
// handshake. A silent connection stays silent; Speak affects new connections only.
func (p *Proxy) Silence() {
	p.mu.Lock()
	p.silent = true
	links := slices.Collect(maps.Keys(p.links))
	p.mu.Unlock()
	for _, l := range links {
		l.silence()
	}
}

// Speak makes new connections work again after Silence.
func (p *Proxy) Speak() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.silent = false
}

func (p *Proxy) problem(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.problems = append(p.problems, err)
}

// Close cuts all connections and waits until the proxy's goroutines have ended. It
// returns the proxy's own errors, such as a connection that it couldn't read.
func (p *Proxy) Close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	err := p.Refuse()
	p.CutAll()
	p.wait.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	return errors.Join(append(p.problems, err, p.release())...)
}
