package adapter

import (
	"fmt"
	"net"
	"os"
)

// Endpoint names the server at the other end of a connection, for broker.Distinct. Use it
// if the server tells no ID of its own. tlsName is the name asked for in TLS, or "".
func Endpoint(remote net.Addr, tlsName string) string {
	tcp, ok := remote.(*net.TCPAddr)
	switch {
	case !ok || tcp.IP.IsLoopback(): // another server on each machine
		machine, _ := os.Hostname()
		return fmt.Sprintf("%s %s on %s", tlsName, remote, machine)
	case tlsName != "" && !tcp.IP.IsPrivate(): // a hosted broker has many addresses
		return fmt.Sprintf("%s %d", tlsName, tcp.Port)
	}
	return fmt.Sprintf("%s %s", tlsName, remote)
}
