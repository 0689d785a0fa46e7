package rabbitbroker

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

const (
	// connectTimeout limits connecting to one host, including TLS and login.
	connectTimeout = 10 * time.Second
	// callTimeout limits a call that the server must answer.
	callTimeout = 5 * time.Second
	// writeTimeout limits a write whose bytes don't move: a server that is short of
	// memory or disk space stops reading from publishers.
	writeTimeout = 10 * time.Second
	// defaultHeartbeat is shorter than the 60 s that the server proposes, so that a
	// dead connection is noticed soon.
	defaultHeartbeat = 10 * time.Second
)

// A ConnectionConfig says where the server is and how to log in. Each Source and
// Publisher has a connection of its own, because a server that is short of memory
// blocks the connections of publishers.
type ConnectionConfig struct {
	// Hosts are the nodes, each HOST:PORT. They are tried in turn; one is enough.
	// After a lost connection, the next node is tried first.
	Hosts []string
	// VHost is the virtual host; default "/".
	VHost string
	// Credentials returns user and password. It is called for each connection, so
	// that a password may change. If it is nil, the certificate in TLS identifies
	// the client (mechanism EXTERNAL).
	Credentials func() (user, password string, err error)
	// TLS is the configuration of TLS. If it is nil, the connection is not
	// encrypted.
	TLS *tls.Config
	// Heartbeat is how often both sides send a sign of life. A side that is silent
	// for about twice as long counts as gone. Default 10 s, at least 1 s.
	Heartbeat time.Duration
	// Name is shown for the connection in the server's management; default
	// "yekbar".
	Name string
}

// Login returns a ConnectionConfig.Credentials for a user and password that don't
// change.
func Login(user, password string) func() (string, string, error) {
	return func() (string, string, error) { return user, password, nil }
}

func (c *ConnectionConfig) validate(bad func(format string, args ...any)) {
	if len(c.Hosts) == 0 {
		bad("Connection.Hosts is empty: name the server, as HOST:PORT")
	}
	for _, h := range c.Hosts {
		if _, port, err := net.SplitHostPort(h); err != nil || port == "" {
			bad("Connection.Hosts has %q: use HOST:PORT", h)
		}
	}
	if c.Credentials == nil && c.TLS == nil {
		bad("Connection.Credentials is nil: use Login(user, password), or TLS with a certificate")
	}
	if c.Heartbeat != 0 && c.Heartbeat < time.Second {
		bad("Connection.Heartbeat is %v: use at least 1 s, or 0 for %v", c.Heartbeat, defaultHeartbeat)
	}
}

func (c *ConnectionConfig) setDefaults() {
	c.VHost = cmp.Or(c.VHost, "/")
	c.Heartbeat = cmp.Or(c.Heartbeat, defaultHeartbeat)
	c.Name = cmp.Or(c.Name, "yekbar")
}

// A connection is one connection to the server. The client library's automatic
// recovery is not used, because it would use old delivery tags on a new channel.
type connection struct {
	client       *amqp.Connection
	socket       *adapter.Conn
	tlsName      string // "" without TLS
	major, minor int    // 0, 0 if unknown
	patch        int
	lost         chan struct{} // closed when the connection is gone
	watcher      sync.WaitGroup

	mu         sync.Mutex
	lossCause  error
	blockedWhy string // why the server accepts no messages at the moment, or ""
}

// A dialer makes the connections of one source or publisher. Each attempt goes to the next host,
// so the node that has just failed comes last. That node may be silent, or accept connections
// although it has lost its cluster.
type dialer struct{ next int }

// connect tries the hosts in turn.
func (d *dialer) connect(ctx context.Context, c *ConnectionConfig, in phase) (*connection, error) {
	began := time.Now()
	var errs []error

	for range c.Hosts {
		// After the start, an outage must be reported in time. So a silent host ends this call,
		// and the next call goes on with the other hosts.
		failedSlowly := len(errs) > 0 && time.Since(began) >= connectTimeout/2
		if in != starting && failedSlowly {
			break
		}

		host := c.Hosts[d.next]
		d.next = (d.next + 1) % len(c.Hosts)
		conn, err := connectTo(ctx, c, host)
		if err == nil {
			return conn, nil
		}
		errs = append(errs, problem(err, in, "connecting to %s", host))

		if ctx.Err() != nil {
			// Each host takes 3 s to refuse a login, so ctx may end first. The error must still
			// name the refused login.
			all := errors.Join(errs...)
			if in == starting && errors.Is(all, broker.ErrCredentials) {
				return nil, errors.Join(ctx.Err(), all)
			}
			return nil, ctx.Err()
		}
	}
	return nil, errors.Join(errs...)
}

// connectTo connects to one host, logs in, and watches the connection.
func connectTo(ctx context.Context, c *ConnectionConfig, host string) (*connection, error) {
	config, err := c.clientConfig()
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", host)
	if err != nil {
		return nil, err
	}

	// The client library takes no context, so closing the socket is the way to end a slow login.
	stopCutting := context.AfterFunc(ctx, func() { socket.Close() })
	defer stopCutting()

	conn := &connection{socket: adapter.NewConn(socket), lost: make(chan struct{})}
	var transport net.Conn = &deadlineConn{conn.socket}
	var alert atomic.Pointer[net.OpError]
	if c.TLS != nil {
		tlsConfig := c.TLS.Clone()
		if tlsConfig.ServerName == "" {
			tlsConfig.ServerName, _, _ = net.SplitHostPort(host)
		}
		conn.tlsName = tlsConfig.ServerName

		encrypted := tls.Client(transport, tlsConfig)
		if err := encrypted.HandshakeContext(ctx); err != nil {
			socket.Close()
			return nil, fmt.Errorf("TLS: %w", err)
		}
		transport = &alertConn{Conn: encrypted, alert: &alert}
	}

	conn.client, err = amqp.Open(transport, config)
	if err != nil {
		socket.Close()
		return nil, loginProblem(ctx, err, alert.Load())
	}

	// A text of any other form leaves the version unknown.
	version, _ := conn.client.Properties["version"].(string)
	_, _ = fmt.Sscanf(version, "%d.%d.%d", &conn.major, &conn.minor, &conn.patch)

	closed := conn.client.NotifyClose(make(chan *amqp.Error, 1))
	blocked := conn.client.NotifyBlocked(make(chan amqp.Blocking))
	conn.watcher.Go(func() { conn.watch(closed, blocked) })
	return conn, nil
}

// clientConfig returns the client library's configuration, with the present credentials.
func (c *ConnectionConfig) clientConfig() (amqp.Config, error) {
	config := amqp.Config{Vhost: c.VHost, Heartbeat: c.Heartbeat, Locale: "en_US", Properties: amqp.NewConnectionProperties()}
	config.Properties.SetClientConnectionName(c.Name)

	if c.Credentials == nil {
		config.SASL = []amqp.Authentication{&amqp.ExternalAuth{}}
		return config, nil
	}

	var user, password string
	var err error
	adapter.Watch(nil, "the function Credentials of rabbitbroker", func() { user, password, err = c.Credentials() })
	if err != nil {
		return amqp.Config{}, err
	}
	config.SASL = []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}}
	return config, nil
}

// loginProblem explains an error of amqp.Open. alert is the server's TLS alert, or nil.
func loginProblem(ctx context.Context, err error, alert *net.OpError) error {
	if alert != nil {
		return fmt.Errorf("TLS: the server refuses the client's certificate, or demands one: %w", alert)
	}

	// The client library returns ErrCredentials if the connection just closes during the login.
	// If ctx has ended, connectTo has closed it, and not the server.
	if errors.Is(err, amqp.ErrCredentials) && ctx.Err() == nil {
		return fmt.Errorf("%w: %w", broker.ErrCredentials, err)
	}
	return err
}

// watch reads the events of the client library, which would block without a reader.
func (conn *connection) watch(closed chan *amqp.Error, blocked chan amqp.Blocking) {
	defer close(conn.lost)

	for closed != nil || blocked != nil {
		select {
		case err, ok := <-closed:
			if !ok {
				closed = nil
				continue
			}
			conn.mu.Lock()
			conn.lossCause = err
			conn.mu.Unlock()

		case blocking, ok := <-blocked:
			if !ok {
				blocked = nil
				continue
			}
			conn.mu.Lock()
			conn.blockedWhy = ""
			if blocking.Active {
				conn.blockedWhy = "the server accepts no messages at the moment: " + blocking.Reason
			}
			conn.mu.Unlock()
		}
	}
}

func (conn *connection) isLost() bool {
	select {
	case <-conn.lost:
		return true
	default:
		return conn.client.IsClosed()
	}
}

// lossError returns an outage with the reason why the connection is gone.
func (conn *connection) lossError() error {
	conn.mu.Lock()
	defer conn.mu.Unlock()
	if conn.lossCause == nil {
		return fmt.Errorf("%w: the connection is gone", broker.ErrOutage)
	}
	return classify(conn.lossCause, settling)
}

// blockedReason returns why the server accepts no messages at the moment, or "".
func (conn *connection) blockedReason() string {
	conn.mu.Lock()
	defer conn.mu.Unlock()
	return conn.blockedWhy
}

// call makes a call that the server must answer. The client library takes no
// context, so the connection is cut if the server doesn't answer within
// callTimeout.
func (conn *connection) call(f func() error) error {
	timeout := time.AfterFunc(callTimeout, conn.cut)
	defer timeout.Stop()
	return f()
}

// cut closes the connection at once. All calls that wait for the server fail.
func (conn *connection) cut() { conn.socket.Close() }

// drop cuts the connection, and waits until its watcher has ended.
func (conn *connection) drop(ctx context.Context) {
	conn.cut()
	conn.close(ctx)
}

// close tells the server that the connection ends. It cuts the connection if ctx
// ends or the server doesn't answer. It returns when no goroutine of the connection
// is running.
func (conn *connection) close(ctx context.Context) {
	stopCutting := context.AfterFunc(ctx, conn.cut)
	defer stopCutting()

	// The connection ends either way, so an error changes nothing.
	_ = conn.call(conn.client.Close)
	conn.cut()
	conn.watcher.Wait()
}

// version returns the server's version.
func (conn *connection) version() (major, minor int) { return conn.major, conn.minor }

// A deadlineConn gives each write a deadline.
type deadlineConn struct{ net.Conn }

func (c *deadlineConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// An alertConn keeps the alert with which the server ends TLS. With TLS 1.3 the refusal
// of a client's certificate arrives after the handshake, and the client library keeps
// only the text of an error.
type alertConn struct {
	net.Conn
	alert *atomic.Pointer[net.OpError]
	wrote atomic.Bool
}

// Write looks for the alert if the first write fails, because the client library then
// stops reading. The server has sent nothing else yet.
func (c *alertConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if !c.wrote.Swap(true) && err != nil {
		_, _ = c.Read(make([]byte, 1)) // Read keeps the alert
	}
	return n, err
}

func (c *alertConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if alert := serverAlert(err); alert != nil {
		c.alert.Store(alert)
	}
	return n, err
}
