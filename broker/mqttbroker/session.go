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

// A watchedSession is the client library's session with two changes:
//
//   - It acknowledges only when acknowledge is called. The library would do so as soon as a message
//     is queued. The library's own manual acknowledgements can't be used, because they miss
//     messages that arrive right after connecting (paho.golang 0.23.0).
//   - It stores why the server ended the last connection, before the library reconnects.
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

// ConAckReceived is called by the client library when the server has accepted a connection.
func (s *watchedSession) ConAckReceived(w io.Writer, sent *packets.Connect, got *packets.Connack) error {
	s.disconnectReason.Store(nil)

	if conn, ok := w.(io.WriteCloser); ok {
		s.socket.Store(&socket{
			WriteCloser: conn,
			user:        sha256.Sum256([]byte(sent.Username)),
			ended:       make(chan struct{}),
		})
	}
	return s.SessionManager.ConAckReceived(w, sent, got)
}

// ConnectionLost is called by the client library when a connection ends, possibly twice. packet is
// the server's DISCONNECT, or nil.
func (s *watchedSession) ConnectionLost(packet *packets.Disconnect) error {
	if packet != nil {
		reason := &reasonError{code: packet.ReasonCode}
		if packet.Properties != nil {
			reason.text = packet.Properties.ReasonString
		}
		s.disconnectReason.Store(reason)
		s.hasRival.Store(reason.code == codeTakenOver && !s.expectsLateConnect())
	}

	if conn := s.socket.Load(); conn != nil {
		conn.once.Do(func() { close(conn.ended) })
	}
	return s.SessionManager.ConnectionLost(packet)
}

// disconnect sends DISCONNECT and waits until the server closes the connection. The
// client library would close it at once. The server's next write would then fail,
// and it would drop the acknowledgements that it has not read yet.
func (s *watchedSession) disconnect(packet *paho.Disconnect) {
	conn := s.socket.Load()
	if conn == nil {
		return
	}

	// A server need not close the connection. Closing it here ends both the write and the wait.
	timeout := time.AfterFunc(disconnectTimeout, func() { conn.Close() })
	defer timeout.Stop()

	if _, err := packet.Packet().WriteTo(conn.WriteCloser); err == nil {
		<-conn.ended
	}
}

// takenOver reports whether another client has taken over the session.
func (s *watchedSession) takenOver() bool { return s.hasRival.Load() }

// Ack does nothing. The client library calls it for each queued message.
func (s *watchedSession) Ack(*packets.Publish) error { return nil }

// acknowledge sends a PUBACK.
func (s *watchedSession) acknowledge(p *packets.Publish) error { return s.SessionManager.Ack(p) }
