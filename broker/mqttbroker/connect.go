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
func (c *Connection) clientConfig(clientID string, session *watchedSession, adjust func(*paho.Connect)) (autopaho.ClientConfig, error) {
	config := autopaho.ClientConfig{
		TlsCfg:            c.TLS,
		KeepAlive:         uint16(cmp.Or(c.KeepAlive, defaultKeepAlive) / time.Second), //nolint:gosec // validated
		ReconnectBackoff:  autopaho.NewConstantBackoff(c.Reconnect),
		ConnectTimeout:    connectTimeout,
		AttemptConnection: dial,
		ClientConfig: paho.ClientConfig{
			ClientID:      clientID,
			PacketTimeout: packetTimeout,
			Session:       session,
			PingHandler:   pinger{DefaultPinger: paho.NewDefaultPinger(), interval: cmp.Or(c.KeepAlive, defaultPing)},
		},
	}

	// The client library calls this for each attempt to connect.
	config.ConnectPacketBuilder = func(packet *paho.Connect, _ *url.URL) (*paho.Connect, error) {
		if err := c.setLogin(packet); err != nil {
			return nil, err
		}

		// This is MQTT's default, but not that of the library's properties. Without it, mochi-mqtt
		// removes the user properties from all messages, and other servers give no reasons.
		if packet.Properties != nil {
			packet.Properties.RequestProblemInfo = true
		}

		adjust(packet)
		return packet, nil
	}

	for _, server := range c.Servers {
		u, err := url.Parse(server)
		if err != nil {
			return config, errors.New("a server's URL can't be parsed")
		}
		config.ServerUrls = append(config.ServerUrls, u)
	}
	return config, nil
}

// setLogin puts the current user and password into a CONNECT packet.
func (c *Connection) setLogin(packet *paho.Connect) error {
	user := c.Username
	password := c.Password
	if c.Credentials != nil {
		var err error
		adapter.Watch(nil, "the function Credentials of mqttbroker", func() { user, password, err = c.Credentials() })
		if err != nil {
			return err
		}
	}

	packet.Username = user
	packet.UsernameFlag = user != ""
	packet.Password = []byte(password)
	packet.PasswordFlag = password != ""
	return nil
}

// closingContext limits the time to disconnect. It also works if ctx has ended.
func closingContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), packetTimeout)
}

// A firstConnect passes the result of the first attempts to connect to a caller that waits for it.
// The client library reports no such result, because it tries for ever. After wait has returned,
// succeed and fail have no effect.
type firstConnect struct {
	connection *Connection
	succeeded  chan struct{}
	failed     chan error // gets one error

	// Only onConnectError uses these fields.
	tried int // number of servers
	worst meaning
	err   error // of all tried servers
}

func (c *Connection) firstConnect() *firstConnect {
	return &firstConnect{connection: c, succeeded: make(chan struct{}, 1), failed: make(chan error, 1)}
}

// wait returns nil after succeed, the error of fail, or ctx.Err().
func (f *firstConnect) wait(ctx context.Context) error {
	select {
	case <-f.succeeded:
		return nil
	case err := <-f.failed:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// succeed reports that the client is ready. It never blocks.
func (f *firstConnect) succeed() {
	select {
	case f.succeeded <- struct{}{}:
	default:
	}
}

// onConnectError is called for each server that can't be reached or refuses the client. It calls
// fail when each server has had one try.
func (f *firstConnect) onConnectError(err error) {
	servers := len(f.connection.Servers)
	if f.tried == servers {
		return // it has failed before, or this is a later attempt to reconnect
	}

	f.tried++
	f.worst = max(f.worst, connectMeaning(err))
	if f.err == nil {
		f.err = err
	} else {
		f.err = fmt.Errorf("%w; %w", f.err, err)
	}
	if f.tried < servers {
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

	session := newSession()
	config, err := c.clientConfig(clientID, session, func(*paho.Connect) {})
	if err != nil {
		return fmt.Errorf("yekbar/broker/mqttbroker: %w", err)
	}

	// A clean start replaces the session by a new one. That has no expiry, so it ends with this
	// connection.
	config.CleanStartOnInitialConnection = true

	first := c.firstConnect()
	config.OnConnectError = first.onConnectError
	config.OnConnectionUp = func(*autopaho.ConnectionManager, *paho.Connack) { first.succeed() }
	client, err := autopaho.NewConnection(context.WithoutCancel(ctx), config)
	if err != nil {
		return fmt.Errorf("yekbar/broker/mqttbroker: %w", err)
	}
	err = first.wait(ctx)

	closing, cancel := closingContext(ctx)
	defer cancel()
	return errors.Join(err, client.Disconnect(closing), session.Close())
}
