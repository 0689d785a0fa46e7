package natsbroker

import (
	"math"
	"net"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/yekbar-go/yekbar/broker/adapter"
)

// The client library leaves a server that doesn't answer its pings. But on a slow network, a ping
// or its answer waits behind large messages. So a link takes that task over: it leaves a server only
// when no bytes move.

// lookEvery is how often a link is looked at while something waits for it.
const lookEvery = 250 * time.Millisecond

// A link dials the sockets of one nats.Conn, one after the other, and knows when bytes last moved.
type link struct {
	dialer  nats.CustomDialer
	silence time.Duration // after which a socket is closed; 0: never

	socket           atomic.Pointer[socket]
	unconfirmedBytes atomic.Int64 // of the messages of all publishers
}

// useLink is an option for the client library. It must be the last one, because it wraps the
// dialer of the others, and takes over their limit of unanswered pings.
func useLink(o *nats.Options) error {
	l := &link{dialer: o.CustomDialer, silence: max(o.PingInterval, 0) * time.Duration(o.MaxPingsOut+1)}
	if l.dialer == nil {
		dialer := net.Dialer{Timeout: o.Timeout}
		if o.Dialer != nil { // deprecated, but the library still obeys it
			dialer = *o.Dialer
		}
		if o.AllowMultipathTCP != nil {
			dialer.SetMultipathTCP(*o.AllowMultipathTCP)
		}
		l.dialer = &dialer
	}

	o.CustomDialer = l
	o.MaxPingsOut = math.MaxInt
	return nil
}

// linkOf returns nil for a connection that Connect has not made.
func linkOf(nc *nats.Conn) *link {
	l, _ := nc.Opts.CustomDialer.(*link)
	return l
}

// Dial implements nats.CustomDialer.
func (l *link) Dial(network, address string) (net.Conn, error) {
	conn, err := l.dialer.Dial(network, address)
	if err != nil {
		return nil, err
	}

	s := &socket{Conn: adapter.NewConn(conn), opened: time.Now()}
	l.socket.Store(s)
	if l.silence > 0 {
		l.closeIfSilent(s)
	}
	return s, nil
}

// SkipTLSHandshake passes on the wish of the caller's dialer.
func (l *link) SkipTLSHandshake() bool {
	dialer, ok := l.dialer.(interface{ SkipTLSHandshake() bool })
	return ok && dialer.SkipTLSHandshake()
}

// closeIfSilent calls itself until the socket is closed.
func (l *link) closeIfSilent(s *socket) {
	switch {
	case s.closed.Load():
	case l.stillFor(s) < l.silence:
		time.AfterFunc(l.silence/20, func() { l.closeIfSilent(s) })
	default:
		s.silent.Store(true)
		_ = s.Close() // the library's next read reports the silence
	}
}

// stillFor returns for how long no bytes have moved on a socket.
func (l *link) stillFor(s *socket) time.Duration {
	still := time.Since(s.opened) - time.Duration(s.readAfter.Load())
	return min(still, time.Since(s.LastSent(int(l.unconfirmedBytes.Load()))))
}

// movedWithin reports whether bytes have moved recently. It is false for a nil link.
func (l *link) movedWithin(d time.Duration) bool {
	if l == nil {
		return false
	}
	s := l.socket.Load()
	return s != nil && !s.closed.Load() && l.stillFor(s) < d
}

// addUnconfirmed counts the bytes of a published message. It does nothing for a nil link.
func (l *link) addUnconfirmed(bytes int) {
	if l != nil {
		l.unconfirmedBytes.Add(int64(bytes))
	}
}

// A socket is one network connection of a link.
type socket struct {
	*adapter.Conn
	opened    time.Time
	readAfter atomic.Int64 // the time from opened until bytes last arrived
	closed    atomic.Bool
	silent    atomic.Bool // closeIfSilent has closed it
}

// Read implements net.Conn.
func (s *socket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if n > 0 {
		s.readAfter.Store(int64(time.Since(s.opened)))
	}
	if err != nil && s.silent.Load() {
		err = nats.ErrStaleConnection
	}
	return n, err
}

// Close implements net.Conn.
func (s *socket) Close() error {
	s.closed.Store(true)
	return s.Conn.Close()
}
