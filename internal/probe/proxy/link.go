package proxy

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// A wire reads the protocol of one connection. Its methods are called while the
// link is locked.
type wire interface {
	// fromClient and fromServer return the size of the first message in buf, or 0
	// if it is not complete yet.
	fromClient(buf []byte) (int, error)
	fromServer(buf []byte) (int, error)
	// text returns what a client's message asks the server to do: see Message.Text.
	text(message []byte) string
	// expect starts to wait for the reply to a client's message that is sent next.
	expect()
	// sent is called for each client's message that is passed on.
	sent(message []byte)
	// received is called for each message of the server. It reports whether the
	// message belongs to the expected reply, and whether that is then complete.
	received(message []byte) (reply, complete bool)
}

// An sqlWire is the wire of a database.
type sqlWire interface {
	// commits returns Message.Commits. It is called once for each client's message.
	commits(Message) []string
	// fail returns the messages that the server gets in place of a statement that must fail.
	fail(Message) [][]byte
	// forClient returns the client's copy of a server's message. Most messages are not
	// changed. It is called before received.
	forClient(message []byte) []byte
}

// mostBuffered is the size of the largest message, in bytes.
const mostBuffered = 64 << 20

// A link is a client's connection to the proxy and the proxy's connection to the server.
type link struct {
	proxy          *Proxy
	id             int
	client, server net.Conn
	once           sync.Once
	done           chan struct{} // closed by cut

	mu      sync.Mutex
	wire    wire
	silent  bool
	pending *Armed // the fault that waits for a reply
}

func (l *link) cut() {
	l.once.Do(func() {
		close(l.done)
		l.proxy.hangUp(l.client)
		l.proxy.hangUp(l.server)
	})
}

func (l *link) silence() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.silent = true
}

// ended is called when one side has closed its connection. Unless the link is
// silent, it closes the other one too.
func (l *link) ended() {
	l.mu.Lock()
	silent, pending := l.silent, l.pending
	l.pending = nil
	l.mu.Unlock()
	if pending != nil {
		pending.fire(errors.New("proxy: the connection ended before the server's reply"))
	}
	if !silent {
		l.cut()
	}
}

func (l *link) fromClient() {
	l.pump(l.client, l.server, l.wire.fromClient, l.clientMessage)
}

func (l *link) fromServer() {
	l.pump(l.server, l.client, l.wire.fromServer, l.serverMessage)
}

// A verdict says what is passed on for a message. then is called after all earlier
// messages were passed on. If it returns false, the link ends.
type verdict struct {
	pass []byte // nil drops the message
	then func() (proceed bool)
}

// pump passes messages on until one side ends.
func (l *link) pump(from, to net.Conn, split func([]byte) (int, error), judge func([]byte) verdict) {
	chunk := make([]byte, 64<<10)
	var buf, out []byte
	for {
		n, err := from.Read(chunk)
		if err != nil {
			l.ended()
			return
		}
		buf = append(buf, chunk[:n]...)
		for {
			l.mu.Lock()
			size, silent := 0, l.silent
			if silent {
				buf = buf[:0]
			} else if size, err = split(buf); err == nil && size == 0 && len(buf) > mostBuffered {
				err = fmt.Errorf("a message of more than %d bytes", mostBuffered)
			}
			l.mu.Unlock()
			if err != nil {
				l.proxy.problem(fmt.Errorf("proxy: connection %d: %w", l.id, err))
				l.ended()
				return
			}
			if size == 0 {
				break
			}
			v := judge(buf[:size])
			if v.then != nil {
				arrived := send(to, &out)
				if !v.then() || !arrived {
					l.ended()
					return
				}
			}
			out = append(out, v.pass...)
			buf = buf[size:]
		}
		if !send(to, &out) {
			l.ended()
			return
		}
	}
}

// send writes the collected messages. It returns false if the connection has ended.
func send(to net.Conn, out *[]byte) bool {
	if len(*out) == 0 {
		return true
	}
	_, err := to.Write(*out)
	*out = (*out)[:0]
	return err == nil
}

func (l *link) clientMessage(message []byte) verdict {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := Message{Connection: l.id, Text: l.wire.text(message), Raw: message}
	if w, ok := l.wire.(sqlWire); ok {
		m.Commits = w.commits(m)
	}
	a := l.proxy.take(m)
	if a == nil {
		l.wire.sent(message)
		return verdict{pass: message}
	}
	switch a.fault.Do {
	case CutBefore:
		return verdict{then: func() bool {
			l.cut()
			a.fire(nil)
			return false
		}}
	case SilentBefore:
		return verdict{then: func() bool {
			l.silence()
			a.fire(nil)
			return true
		}}
	case Delay:
		l.wire.sent(message)
		return verdict{pass: message, then: func() bool {
			a.fire(nil)
			timer := time.NewTimer(a.fault.Delay)
			defer timer.Stop()
			select {
			case <-timer.C:
				return true
			case <-a.released:
				return true
			case <-l.done:
				return false
			}
		}}
	case Fail:
		return l.fail(m, a)
	default: // CutAfterReply, SilentAfterReply
		if l.pending != nil {
			a.fire(errors.New("proxy: another fault already waits for a reply on this connection"))
		} else {
			l.pending = a
			l.wire.expect()
		}
		l.wire.sent(message)
		return verdict{pass: message}
	}
}

func (l *link) fail(m Message, a *Armed) verdict {
	w, ok := l.wire.(sqlWire)
	if !ok || m.Text == "" {
		a.fire(errors.New("proxy: only a statement to a database can be made to fail"))
		l.wire.sent(m.Raw)
		return verdict{pass: m.Raw}
	}

	var instead []byte
	for _, message := range w.fail(m) {
		l.wire.sent(message)
		instead = append(instead, message...)
	}
	a.fire(nil)
	return verdict{pass: instead}
}

func (l *link) serverMessage(message []byte) verdict {
	l.mu.Lock()
	defer l.mu.Unlock()
	forClient := message
	if w, ok := l.wire.(sqlWire); ok {
		forClient = w.forClient(message)
	}
	reply, complete := l.wire.received(message)
	a := l.pending
	if a == nil || !reply {
		if l.proxy.mutes() {
			return verdict{}
		}
		return verdict{pass: forClient}
	}
	if !complete {
		return verdict{}
	}
	l.pending = nil
	return verdict{then: func() bool {
		if a.fault.Do == CutAfterReply {
			l.cut()
			a.fire(nil)
			return false
		}
		l.silence()
		a.fire(nil)
		return true
	}}
}
