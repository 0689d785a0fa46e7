package proxy

// TCP describes a proxy that passes bytes without reading them, so that it works with any
// protocol, also with TLS. A Message is the bytes of one read, and has no Text. The proxy
// can't recognise a reply, so CutAfterReply and SilentAfterReply don't work: use Mute.
type TCP struct {
	// Servers are hosts with ports. Each connection goes to the next one that accepts it.
	Servers []string
	// Reset ends every connection as a network failure does: both sides get a TCP reset,
	// and bytes that were not sent yet are lost.
	Reset bool
}

// StartTCP is Start for a [TCP] proxy.
func StartTCP(t Test, c TCP) *Proxy {
	t.Helper()
	p, err := NewTCP(c)
	return closeAfter(t, p, err)
}

// NewTCP starts a [TCP] proxy. The caller must close it.
func NewTCP(c TCP) (*Proxy, error) {
	p := &Proxy{servers: c.Servers, reset: c.Reset, wires: func() wire { return tcpWire{} }}
	return p.open()
}

type tcpWire struct{}

func (tcpWire) fromClient(buf []byte) (int, error)     { return len(buf), nil }
func (tcpWire) fromServer(buf []byte) (int, error)     { return len(buf), nil }
func (tcpWire) text([]byte) string                     { return "" }
func (tcpWire) expect()                                {}
func (tcpWire) sent([]byte)                            {}
func (tcpWire) received([]byte) (reply, complete bool) { return false, false }
