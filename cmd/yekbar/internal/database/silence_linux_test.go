package database

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// After a failover the database answers logins, but the packets of the old connections are lost.
func TestTheKernelGivesUpAConnectionWhosePacketsAreDropped(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for 30 s")
	}
	t.Parallel()
	listener := must.Get((&net.ListenConfig{KeepAlive: -1}).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	defer listener.Close()

	var waits sync.WaitGroup
	defer waits.Wait()
	for _, unacknowledged := range []string{"", "COMMIT"} {
		conn := must.Get(new(Database).dialWithin(time.Minute)(t.Context(), "tcp", listener.Addr().String()))
		conn.(*watchedConn).serverAnswers = func() bool { return true }
		server := must.Get(listener.Accept())
		dropAllPackets(t, server.(syscall.Conn))

		must.Succeed(t, conn.SetDeadline(time.Now().Add(2*time.Minute)))
		must.Get(conn.Write([]byte(unacknowledged)))
		waits.Go(func() {
			defer server.Close()
			defer conn.Close()
			if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, ErrSilent) {
				t.Errorf("after sending %q, the error is %v", unacknowledged, err)
			}
		})
	}
}

// dropAllPackets gives one socket a filter that lets nothing in.
func dropAllPackets(t *testing.T, conn syscall.Conn) {
	var err error
	must.Succeed(t, must.Get(conn.SyscallConn()).Control(func(fd uintptr) {
		err = syscall.AttachLsf(int(fd), []syscall.SockFilter{{Code: syscall.BPF_RET}}) //nolint:staticcheck // its successor is in another module
	}))
	if err != nil {
		t.Skip("NOT TESTED: this kernel takes no filter for a socket:", err)
	}
}
