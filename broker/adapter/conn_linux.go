package adapter

import (
	"net"
	"syscall"
	"unsafe"
)

// queuedBytes returns how many written bytes the other side's kernel has not acknowledged, or 0 if
// that is unknown. See SIOCOUTQ in tcp(7).
func queuedBytes(c net.Conn) int {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0
	}

	// If the socket is closed or the call fails, queued stays 0.
	var queued int32
	_ = raw.Control(func(fd uintptr) {
		_, _, _ = syscall.Syscall(syscall.SYS_IOCTL, fd, syscall.TIOCOUTQ, uintptr(unsafe.Pointer(&queued))) //nolint:gosec // package syscall has no wrapper for it
	})
	return int(queued)
}
