package database

import "syscall"

// tcpUserTimeout is TCP_USER_TIMEOUT, which package syscall lacks on some processors.
const tcpUserTimeout = 0x12

// limitUnacknowledged makes the kernel give up data that nobody acknowledges. While such data
// waits, Linux sends no keep-alives, and by default it tries for 15 minutes.
func limitUnacknowledged(conn syscall.Conn) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return
	}

	// A socket in the file system has no such option, and works without it.
	_ = raw.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(kernelPatience.Milliseconds()))
	})
}
