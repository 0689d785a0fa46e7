package adapter

import (
	"fmt"
	"net"
	"os"
)

// Endpoint names the server at the other end of a connection, for broker.Distinct. Use it
// if the server tells no ID of its own. tlsName is the name asked for in TLS, or "".
func Endpoint(remote net.Addr, tlsName string) string {
	tcp, isTCP := remote.(*net.TCPAddr)
	switch {
	case !isTCP || tcp.IP.IsLoopback():
		// Such an address leads to another server on each machine, so the machine is part of the name.
		machine, _ := os.Hostname()
		return fmt.Sprintf("%s %s on %s", tlsName, remote, machine)

	case tlsName != "" && !tcp.IP.IsPrivate():
		// A hosted broker has many IP addresses, so the address is left out.
		return fmt.Sprintf("%s %d", tlsName, tcp.Port)
	}
	return fmt.Sprintf("%s %s", tlsName, remote)
}
