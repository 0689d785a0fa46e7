package mqttbroker

import (
	"crypto/sha256"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/session"
	"github.com/eclipse/paho.golang/paho/session/state"
)

// A watchedSession is the client library's session with two changes. It stores why
// the server ended the last connection, before the library reconnects. And it
// acknowledges only when acknowledge is called: the library would do so as soon as
// a message is queued. The library's own manual acknowledgements can't be used,
// because they miss messages that arrive right after connecting (paho.golang
// 0.23.0).
type watchedSession struct {
	session.SessionManager
	disconnectReason atomic.Pointer[reasonError] // from the last DISCONNECT packet; nil: there was none
	socket           atomic.Pointer[socket]      // of the present or last connection
	unansweredAt     atomic.Pointer[time.Time]   // see noteConnectError
	hasRival         atomic.Bool                 // another client has taken over the session
}

func newSession() *watchedSession { return &watchedSession{SessionManager: state.NewInMemory()} }

// A socket is the network connection under a session.
type socket struct {
	io.WriteCloser
	user  [sha256.Size]byte // a hash, because the name can be a token
	ended chan struct{}
	once  sync.Once // closes ended
}

func (s *watchedSession) ConAckReceived(w io.Writer, sent *packets.Connect, got *packets.Connack) error {
	s.disconnectReason.Store(nil)
	if conn, ok := w.(io.WriteCloser); ok {
		s.socket.Store(&socket{WriteCloser: conn, user: sha256.Sum256([]byte(sent.Username)), ended: make(chan struct{})})
	}
	return s.SessionManager.ConAckReceived(w, sent, got)
}

func (s *watchedSession) ConnectionLost(d *packets.Disconnect) error {
	if d != nil {
		e := &reasonError{code: d.ReasonCode}
		if d.Properties != nil {
			e.text = d.Properties.ReasonString
		}
		s.disconnectReason.Store(e)
		s.hasRival.Store(e.code == codeTakenOver && !s.expectsLateConnect())
	}
	if c := s.socket.Load(); c != nil {
		c.once.Do(func() { close(c.ended) })
	}
	return s.SessionManager.ConnectionLost(d)
}

// disconnect sends DISCONNECT and waits until the server closes the connection. The
// client library would close it at once. The server's next write would then fail,
// and it would drop the acknowledgements that it has not read yet.
func (s *watchedSession) disconnect() {
	c := s.socket.Load()
	if c == nil {
		return
	}
	timeout := time.AfterFunc(disconnectTimeout, func() { c.Close() })
	defer timeout.Stop()
	if _, err := new(paho.Disconnect).Packet().WriteTo(c.WriteCloser); err == nil {
		<-c.ended
	}
}

// takenOver reports whether another client has taken over the session.
func (s *watchedSession) takenOver() bool { return s.hasRival.Load() }

// Ack does nothing. The client library calls it for each queued message.
func (s *watchedSession) Ack(*packets.Publish) error { return nil }

// acknowledge sends a PUBACK.
func (s *watchedSession) acknowledge(p *packets.Publish) error { return s.SessionManager.Ack(p) }
