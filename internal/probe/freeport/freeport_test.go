package freeport

import (
	"context"
	"net"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"testing"
)

const host = "127.0.0.1"

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listen(t *testing.T, port int) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	ok(t, err)
	return l
}

// Of 500 random ports, about seven would come twice. If the kernel had chosen them, it
// would give dozens to the listeners.
func TestAPortIsNobodyElses(t *testing.T) {
	taken := map[int]bool{}
	for range 500 {
		port, err := Take(host)
		ok(t, err)
		t.Cleanup(func() { ok(t, Release(port)) })
		if taken[port] {
			t.Fatalf("Take returned port %d twice", port)
		}
		taken[port] = true
	}
	for range 1000 {
		l := listen(t, 0)
		ok(t, l.Close())
		if port := l.Addr().(*net.TCPAddr).Port; taken[port] {
			t.Fatalf("the kernel gave port %d to another listener; does its ephemeral range begin below %d?", port, high)
		}
	}
}

func TestAPortWithAServerIsNotFree(t *testing.T) {
	l := listen(t, 0)
	defer l.Close()
	if take(host, l.Addr().(*net.TCPAddr).Port) == nil {
		t.Errorf("took %v, where a server listens", l.Addr())
	}
}

func TestAReleasedPortCanBeTakenAgain(t *testing.T) {
	port, err := Take(host)
	ok(t, err)
	ok(t, Release(port))
	ok(t, take(host, port))
	ok(t, Release(port))
}

func TestAPortIsFreeAtOnceWhileProcessesStart(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("NOT TESTED: only on Linux does Take keep its sockets from new processes")
	}

	// Before the first process starts, package os makes a trial process without syscall.ForkLock.
	ok(t, exec.Command("true").Run())

	ctx, stop := context.WithCancel(t.Context())
	var starters sync.WaitGroup
	defer starters.Wait()
	defer stop()
	for range 4 {
		starters.Go(func() {
			for ctx.Err() == nil {
				if err := exec.Command("true").Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 1000 {
		port, err := Take(host)
		ok(t, err)
		ok(t, listen(t, port).Close())
		ok(t, Release(port))
	}
}
