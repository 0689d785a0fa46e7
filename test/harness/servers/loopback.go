package servers

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
)

// loopbackOnly returns an error if other machines can connect to one of the addresses.
// Some servers open more ports than they are told to, on all addresses.
func loopbackOnly(addresses []netip.AddrPort) error {
	for _, a := range addresses {
		if !a.Addr().Unmap().IsLoopback() {
			return fmt.Errorf("it listens on %s; bind that port to 127.0.0.1, or switch it off", a)
		}
	}
	return nil
}

// listening returns the TCP addresses on which processes listen. It finds none without
// Linux's /proc.
func listening(pids []int) []netip.AddrPort {
	// Errors are ignored: a process may end, or close a file, at any moment.
	open := map[string]bool{}
	for _, pid := range pids {
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		for _, file := range files {
			target, _ := os.Readlink(file)
			open[target] = true
		}
	}
	v4, _ := os.ReadFile("/proc/net/tcp")
	v6, _ := os.ReadFile("/proc/net/tcp6")
	return listenersIn(string(v4)+string(v6), open)
}

// listenersIn reads the table of sockets, see proc_net(5).
func listenersIn(table string, open map[string]bool) (addresses []netip.AddrPort) {
	const local, state, inode, listens = 1, 3, 9, "0A"
	for line := range strings.Lines(table) {
		f := strings.Fields(line)
		if len(f) <= inode || f[state] != listens || !open["socket:["+f[inode]+"]"] {
			continue
		}
		b, _ := hex.DecodeString(strings.Replace(f[local], ":", "", 1)) // the kernel writes hexadecimal digits
		ip, port := b[:len(b)-2], b[len(b)-2:]
		for i := 0; i < len(ip); i += 4 { // each word is in the processor's byte order
			binary.NativeEndian.PutUint32(ip[i:], binary.BigEndian.Uint32(ip[i:]))
		}
		address, _ := netip.AddrFromSlice(ip)
		addresses = append(addresses, netip.AddrPortFrom(address, binary.BigEndian.Uint16(port)))
	}
	return addresses
}
