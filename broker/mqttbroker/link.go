package mqttbroker

import (
	"bufio"
	"context"
	"encoding/binary"
	"net"
	"net/url"
	"os"
	"sync"
	"sync/atomic"

	"github.com/eclipse/paho.golang/autopaho"
	"golang.org/x/net/proxy"

	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A link is the network connection that the client library gets. The library notices only whole
// packets, so a link tells the pinger about the bytes that move.
type link struct {
	net.Conn               // with TLS, if the server's URL asks for it
	wire     *adapter.Conn // below TLS
	onRead   func()

	beforeRead func() // may wait; nil for a publisher
	closed     atomic.Bool

	unconfirmedBytes atomic.Int64 // of a publisher's messages

	// The client library holds the lock while it writes the parts of a packet.
	sync.Mutex
	packet  *bufio.Writer
	missing int // bytes of the present packet that are still to come
}

// dial connects to a server as the client library would, also through the proxy in all_proxy.
func dial(ctx context.Context, config autopaho.ClientConfig, server *url.URL) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, config.ConnectTimeout)
	defer cancel()

	connect := new(net.Dialer).DialContext
	if os.Getenv("all_proxy") != "" {
		connect = proxy.Dial
	}
	socket, err := connect(ctx, "tcp", server.Host)
	if err != nil {
		return nil, err
	}

	wire := adapter.NewConn(socket)
	l := &link{Conn: wire, wire: wire, onRead: config.PingHandler.PingResp}
	if server.Scheme == "mqtts" {
		l.Conn, err = wire.StartTLS(ctx, config.TlsCfg, server.Host)
		if err != nil {
			return nil, err
		}
	}
	l.packet = bufio.NewWriter(l.Conn)
	return l, nil
}

// Read takes any bytes for the answer to a ping. On a slow network, the real answer waits behind
// a large message, or behind many.
func (l *link) Read(p []byte) (int, error) {
	if l.beforeRead != nil {
		l.beforeRead()
	}

	n, err := l.Conn.Read(p)
	if n > 0 {
		l.onRead()
	}
	return n, err
}

// Close also ends the wait of beforeRead.
func (l *link) Close() error {
	l.closed.Store(true)
	return l.Conn.Close()
}

// Write joins the parts of a packet, which would each cost a system call. The first part is the
// fixed header: the packet's type, and the length of the rest.
func (l *link) Write(p []byte) (int, error) {
	if l.missing == 0 && len(p) > 0 {
		length, _ := binary.Uvarint(p[1:])
		l.missing = len(p) + int(length) //nolint:gosec // MQTT allows less than 256 MiB
	}
	l.missing -= len(p)

	n, err := l.packet.Write(p)
	if err == nil && l.missing == 0 {
		err = l.packet.Flush()
	}
	return n, err
}
