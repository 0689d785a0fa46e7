package rabbitbroker

import (
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
)

// A refusingConn has received an alert, and then a reset.
type refusingConn struct{ net.Conn }

func (refusingConn) Write([]byte) (int, error) { return 0, syscall.ECONNRESET }

func (refusingConn) Read([]byte) (int, error) {
	return 0, &net.OpError{Op: "remote error", Err: errors.New("tls: unknown certificate authority")}
}

func TestAnAlertIsFoundIfTheFirstWriteFails(t *testing.T) {
	var alert atomic.Pointer[net.OpError]
	conn := &alertConn{Conn: refusingConn{}, alert: &alert}
	if _, err := conn.Write([]byte("AMQP")); !errors.Is(err, syscall.ECONNRESET) || alert.Swap(nil) == nil {
		t.Errorf("the first write returned %v, want the reset, and the alert kept", err)
	}
	if _, _ = conn.Write([]byte("frame")); alert.Load() != nil {
		t.Error("a later write has read from the connection, and so may take a byte of a frame")
	}
}
