package mqttbroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"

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
