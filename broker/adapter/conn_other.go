//go:build !linux

package adapter

import "net"

// queuedBytes returns 0, because only Linux is asked for the bytes that it has not sent yet.
func queuedBytes(net.Conn) int { return 0 }
