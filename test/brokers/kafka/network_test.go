package kafka_test

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A network is the network of one client. It can block, drop answers, and lose its
// connections.
type network struct {
	mu          sync.Mutex
	open        chan struct{} // closed while data can pass
	dropping    bool          // answers of the broker are dropped
	connections map[*connection]struct{}
}

func newNetwork() *network {
	n := &network{open: make(chan struct{}), connections: map[*connection]struct{}{}}
	close(n.open)
	return n
}

// dropAnswers drops all answers until the next cut.
func (n *network) dropAnswers() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dropping = true
}

func (n *network) answersPass() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.dropping
}

// cut closes all connections.
func (n *network) cut() error {
	n.mu.Lock()
	n.dropping = false
	all := slices.Collect(maps.Keys(n.connections))
	n.mu.Unlock()
	var errs []error
	for _, l := range all {
		errs = append(errs, l.Conn.Close())
	}
	return errors.Join(errs...)
}

// openConnections counts the connections that the client has not closed.
func (n *network) openConnections() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.connections)
}

func (n *network) option() kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, network, host)
		if err != nil {
			return nil, err
		}
		l := &connection{conn, n, make(chan struct{}), new(sync.Once)}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.connections[l] = struct{}{}
		return l, nil
	})
}

// freeze blocks all data, and thaw lets it pass again.
func (n *network) freeze() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.open = make(chan struct{})
}

func (n *network) thaw() {
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.open)
}

func (n *network) gate() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.open
}

type connection struct {
	net.Conn
	network *network
	closed  chan struct{}
	once    *sync.Once
}

func (l *connection) wait() error {
	select {
	case <-l.network.gate():
		return nil
	case <-l.closed:
		return net.ErrClosed
	}
}

func (l *connection) Read(b []byte) (int, error) {
	n, err := l.Conn.Read(b)
	for err == nil && !l.network.answersPass() {
		n, err = l.Conn.Read(b)
	}
	if e := l.wait(); e != nil {
		return 0, e
	}
	return n, err
}

func (l *connection) Write(b []byte) (int, error) {
	if err := l.wait(); err != nil {
		return 0, err
	}
	return l.Conn.Write(b)
}

func (l *connection) Close() error {
	l.once.Do(func() {
		close(l.closed)
		l.network.mu.Lock()
		defer l.network.mu.Unlock()
		delete(l.network.connections, l)
	})
	return l.Conn.Close()
}
