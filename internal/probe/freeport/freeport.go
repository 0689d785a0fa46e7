// Package freeport finds ports for servers that open their port later, or close and reopen it.
//
// Port 0 is wrong for them. The kernel chooses it from its ephemeral range, and while the port
// is closed, it may give it to any other listener or outgoing connection.
package freeport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"sync"
	"syscall"
)

const (
	// The ports are below the usual ephemeral range, which begins at 32768 on Linux.
	low, high = 15000, 32000
	tries     = 100
)

// marks has an open UDP socket for each port that is taken. The servers use only TCP, so the
// socket keeps other processes from taking the port. The kernel closes it when this one ends.
var marks sync.Map

// Take returns a free TCP port of host, which is an address of this machine. Take returns
// that port to no other caller or process, until Release or the end of this process.
func Take(host string) (int, error) {
	if err := try(host, 0); err != nil { // the host is wrong, so no port would work
		return 0, err
	}
	var last error
	for range tries {
		port := low + rand.IntN(high-low)
		last = take(host, port)
		if last == nil {
			return port, nil
		}
	}
	return 0, fmt.Errorf("no free port of %s after %d tries between %d and %d: %w", host, tries, low, high, last)
}

// Release lets Take return a port again. Call it once, after the server has stopped for good.
func Release(port int) error {
	if mark, ok := marks.LoadAndDelete(port); ok {
		return mark.(*net.UDPConn).Close()
	}
	return nil
}

func take(host string, port int) error {
	mark, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port})
	if err != nil {
		return err
	}
	if err := try(host, port); err != nil {
		return errors.Join(err, mark.Close())
	}
	marks.Store(port, mark)
	return nil
}

// try returns an error if a server can't listen on the port.
func try(host string, port int) error {
	// A process that starts meanwhile would have a copy of the socket for a moment, and block
	// the port. On macOS, package net takes this lock itself.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	if err != nil {
		return err
	}
	return l.Close()
}
