package servers

import (
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"testing"
)

func TestOnlyLoopbackIsAllowed(t *testing.T) {
	t.Parallel()
	for local, allowed := range map[string]bool{
		"0100007F:8124":                         true,
		"00000000000000000000000001000000:8124": true,
		"0000000000000000FFFF00000100007F:8124": true,
		"00000000:8124":                         false,
		"00000000000000000000000000000000:8124": false, // MySQL's X plugin
		"0200000A:8124":                         false,
	} {
		table := "0: " + local + " 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 77 1\n"
		if err := loopbackOnly(listenersIn(table, map[string]bool{"socket:[77]": true})); (err == nil) != allowed {
			t.Errorf("a server that listens on %s got the error %v, want it allowed: %v", local, err, allowed)
		}
		if found := listenersIn(table, map[string]bool{"socket:[78]": true}); found != nil {
			t.Errorf("the socket of another process was found: %v", found)
		}
	}
}

func TestListeningFindsAPort(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("NOT TESTED: only Linux lists the sockets of a process")
	}
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if found := listening([]int{os.Getpid()}); !slices.Contains(found, netip.MustParseAddrPort(l.Addr().String())) {
		t.Errorf("this process listens on %v, want %v among them", found, l.Addr())
	}
}
