package proxy

import (
	"os"
	"syscall"
	"time"
	"unsafe"
)

// An alarm sleeps accurately, with a timerfd. Go's own timers can be 1 ms late, because the
// runtime waits for the network in whole milliseconds.
type alarm struct {
	fd   uintptr
	file *os.File
}

func newAlarm() (*alarm, error) {
	const monotonic = 1 // CLOCK_MONOTONIC
	fd, _, errno := syscall.RawSyscall(syscall.SYS_TIMERFD_CREATE, monotonic, syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if errno != 0 {
		return nil, os.NewSyscallError("timerfd_create", errno)
	}
	return &alarm{fd, os.NewFile(fd, "timerfd")}, nil
}

// sleep returns after d, which must be positive.
func (a *alarm) sleep(d time.Duration) {
	setting := struct{ interval, value syscall.Timespec }{value: syscall.NsecToTimespec(int64(d))}
	_, _, errno := syscall.RawSyscall6(syscall.SYS_TIMERFD_SETTIME, a.fd, 0, uintptr(unsafe.Pointer(&setting)), 0, 0, 0)
	if errno == 0 {
		var expirations [8]byte
		if _, err := a.file.Read(expirations[:]); err == nil {
			return
		}
	}
	<-time.After(d)
}

func (a *alarm) close() { _ = a.file.Close() } // nothing was written
