package adapter

import (
	"errors"
	"io"
	"net"
	"time"
)

const (
	// slowestLink is the lowest speed, in bytes a second, at which a large message must get through.
	slowestLink = 10_000
	// smallTransfer is how many bytes the usual time limits allow for.
	smallTransfer = 32 << 10
)

// TransferTime returns how much longer than usual a server may take to answer a request of so many
// bytes. It is 0 up to 32 KiB, and allows for a link of 10 kB/s beyond that. A sender can't see all
// of its bytes move, because proxies and the server's kernel take megabytes at once.
func TransferTime(bytes int) time.Duration {
	return time.Duration(max(bytes-smallTransfer, 0)) * (time.Second / slowestLink)
}

// IsHangUp reports whether an error of a read or a write says that the other side has ended the
// connection. See broker.ErrHungUp for what else a publisher must know.
func IsHangUp(err error) bool {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return true
	}

	// The codes for a reset differ between operating systems.
	var op *net.OpError
	if !errors.As(err, &op) || op.Timeout() || errors.Is(err, net.ErrClosed) {
		return false
	}
	return op.Op == "read" || op.Op == "write" || op.Op == "writev" || op.Op == "readfrom"
}
