package mqttbroker

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/session"
	"github.com/eclipse/paho.golang/paho/session/state"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// ErrTakenOver says that another client has connected with the same client ID. The
// source doesn't reconnect then, because the two would take the session from each
// other forever. The exception is the two minutes after the server has left a login
// unanswered, because the other client may be that very login.
var ErrTakenOver = errors.New("yekbar/broker/mqttbroker: another client uses the client ID")

const (
	// connectTimeout limits one attempt to connect.
	connectTimeout = 10 * time.Second
	// packetTimeout limits the wait for an answer of the server.
	packetTimeout = 10 * time.Second
	// disconnectTimeout limits the wait for the server to close the connection.
	disconnectTimeout = time.Second
	// After maxShortConnections in a row, each shorter than shortConnection, two
	// clients probably use the same ID on a server that doesn't say so.
	maxShortConnections = 5
	shortConnection     = 5 * time.Second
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

// A socket is the network connection under a session.
type socket struct {
	io.WriteCloser
	user  [sha256.Size]byte // a hash, because the name can be a token
	ended chan struct{}
	once  sync.Once // closes ended
}

func newSession() *watchedSession { return &watchedSession{SessionManager: state.NewInMemory()} }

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

// clientConfig returns the configuration that sources and publishers have in
// common. adjust can change the CONNECT packet.
func (c *Connection) clientConfig(clientID string, s *watchedSession, adjust func(*paho.Connect)) (autopaho.ClientConfig, error) {
	config := autopaho.ClientConfig{
		TlsCfg:           c.TLS,
		KeepAlive:        uint16(cmp.Or(c.KeepAlive, defaultKeepAlive) / time.Second), //nolint:gosec // validated
		ReconnectBackoff: autopaho.NewConstantBackoff(c.Reconnect),
		ConnectTimeout:   connectTimeout,
		ConnectPacketBuilder: func(p *paho.Connect, _ *url.URL) (*paho.Connect, error) {
			user, password := c.Username, c.Password
			if c.Credentials != nil {
				var err error
				adapter.Watch(nil, "the function Credentials of mqttbroker", func() { user, password, err = c.Credentials() })
				if err != nil {
					return nil, err
				}
			}
			p.Username = user
			p.UsernameFlag = user != ""
			p.Password = []byte(password)
			p.PasswordFlag = password != ""
			adjust(p)
			return p, nil
		},
		ClientConfig: paho.ClientConfig{ClientID: clientID, PacketTimeout: packetTimeout, Session: s},
	}
	config.PingHandler = pinger{paho.NewDefaultPinger(), cmp.Or(c.KeepAlive, defaultPing)}
	for _, raw := range c.Servers {
		u, err := url.Parse(raw)
		if err != nil {
			return config, errors.New("a server's URL can't be parsed")
		}
		config.ServerUrls = append(config.ServerUrls, u)
	}
	return config, nil
}

// A firstConnect watches the first attempts to connect. It fails when no server has
// accepted the client.
type firstConnect struct {
	connection *Connection
	failed     chan error // gets one error
	tried      int        // number of servers
	worst      meaning
	err        error // of all tried servers
}

func (c *Connection) firstConnect() *firstConnect {
	return &firstConnect{connection: c, failed: make(chan error, 1)}
}

// onConnectError is called after each server that was tried.
func (f *firstConnect) onConnectError(err error) {
	if f.tried == len(f.connection.Servers) {
		return // it has failed before, or this is a later attempt to reconnect
	}
	f.tried++
	f.worst = max(f.worst, connectMeaning(err))
	if f.err == nil {
		f.err = err
	} else {
		f.err = fmt.Errorf("%w; %w", f.err, err)
	}
	if f.tried < len(f.connection.Servers) {
		return
	}
	if f.worst == permanent {
		f.fail(fmt.Errorf("yekbar/broker/mqttbroker: %s refuses the connection: %w; are user, password, client ID and certificates right, and does the server speak MQTT 5?", f.connection.serverNames(), f.err))
	} else {
		f.fail(fmt.Errorf("yekbar/broker/mqttbroker: can't connect to %s: %w: %w", f.connection.serverNames(), broker.ErrOutage, f.err))
	}
}

// fail reports an error. Only the first one counts.
func (f *firstConnect) fail(err error) {
	select {
	case f.failed <- err:
	default:
	}
}

// RemoveSession removes the session of a client ID, and all messages that the
// server holds for it. Use it for a client ID that will not be used again. A client
// that is connected with this ID loses its session.
func RemoveSession(ctx context.Context, c Connection, clientID string) error {
	var errs []error
	c.validate(func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("yekbar/broker/mqttbroker: Connection."+format, args...))
	})
	if err := errors.Join(errs...); err != nil {
		return err
	}
	c.setDefaults()
	s := newSession()
	config, err := c.clientConfig(clientID, s, func(*paho.Connect) {})
	if err != nil {
		return fmt.Errorf("yekbar/broker/mqttbroker: %w", err)
	}
	config.CleanStartOnInitialConnection = true // without an expiry, the new session ends with this connection
	first := c.firstConnect()
	config.OnConnectError = first.onConnectError
	up := make(chan struct{}, 1)
	config.OnConnectionUp = func(*autopaho.ConnectionManager, *paho.Connack) {
		select {
		case up <- struct{}{}:
		default:
		}
	}
	client, err := autopaho.NewConnection(context.WithoutCancel(ctx), config)
	if err != nil {
		return fmt.Errorf("yekbar/broker/mqttbroker: %w", err)
	}
	select {
	case <-up:
	case err = <-first.failed:
	case <-ctx.Done():
		err = ctx.Err()
	}
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), packetTimeout)
	defer cancel()
	return errors.Join(err, client.Disconnect(end), s.Close())
}
