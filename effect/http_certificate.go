package effect

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// With TLS 1.3 the client's handshake ends before the server has checked the client's
// certificate. So the request is written, and the refusal comes in place of the answer. The
// server has then passed no byte of the connection to its application.

// handshakeAlerts are handshake_failure, the alerts about certificates, access_denied and
// decrypt_error (RFC 8446, 6.2). They can't come later, because TLS 1.3 doesn't renegotiate,
// and crypto/tls offers no authentication after the handshake.
var handshakeAlerts = []tls.AlertError{40, 42, 43, 44, 45, 46, 48, 49, 51, 116}

// alertWithin is the time that a transport gets to read an alert which has arrived.
const alertWithin = 50 * time.Millisecond

// remoteAlert returns the TLS alert that the server has sent, if err is one.
func remoteAlert(err error) (_ tls.AlertError, ok bool) {
	var op *net.OpError
	if !errors.As(err, &op) || op.Err == nil {
		return 0, false
	}
	if op.Op != "remote error" {
		return remoteAlert(op.Err)
	}
	if v := reflect.ValueOf(op.Err); v.Kind() == reflect.Uint8 { // the type is not exported
		return tls.AlertError(v.Uint()), true
	}
	return 0, false
}

// unconfirmedConn returns the request's only connection, if its server may still refuse the
// handshake. Otherwise it returns nil.
func (w *requestWatch) unconfirmedConn() *tls.Conn {
	if latest := w.conn.Load(); latest != nil && !w.sentElsewhere.Load() && w.answers.Load() == 0 {
		if conn, ok := (*latest).(*tls.Conn); ok && conn.ConnectionState().Version == tls.VersionTLS13 {
			return conn
		}
	}
	return nil
}

// awaitAlert holds up the transport after a failed write. It would otherwise close the
// connection with the alert unread.
func (w *requestWatch) awaitAlert(ctx context.Context) {
	if conn := w.unconfirmedConn(); conn != nil {
		if _, err := conn.Write(nil); err != nil { // sends nothing, and repeats the last error
			wait.For(ctx, alertWithin)
		}
	}
}

// handshakeRefusal returns the server's refusal of the handshake, or nil if none is known.
// err is the transport's error.
func (w *requestWatch) handshakeRefusal(ctx context.Context, err error) error {
	conn := w.unconfirmedConn()
	if conn == nil {
		return nil
	}
	// net/http may report a failed write instead. The error of another transport may be that of
	// another connection.
	if _, ok := remoteAlert(err); !ok || !w.standard {
		err = lastReadError(ctx, conn)
	}
	if alert, ok := remoteAlert(err); ok && slices.Contains(handshakeAlerts, alert) {
		return fmt.Errorf("yekbar/effect: the server refused the TLS handshake; check the client certificate: %w", err)
	}
	return nil
}

// lastReadError returns the error with which reading from conn has ended. It returns nil unless
// the transport closes conn soon: a read from an open one would take the answers of other requests.
func lastReadError(ctx context.Context, conn *tls.Conn) error {
	for range alertWithin / time.Millisecond {
		if errors.Is(conn.SetReadDeadline(time.Time{}), net.ErrClosed) {
			_, err := conn.Read(make([]byte, 1))
			return err
		}
		if !wait.For(ctx, time.Millisecond) {
			break
		}
	}
	return nil
}
