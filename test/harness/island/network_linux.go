package island

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// firewall has the chains to which a Network adds its rules.
//
// The kernel stops tracking a connection soon after one side has closed it, even if that packet
// was dropped. The only rule keeps such a connection silent.
const firewall = `table ip island {
	chain addresses { type nat hook output priority -100; }
	chain leaving { type filter hook output priority 0; }
	chain arriving {
		type filter hook input priority 0;
		ct state new,invalid tcp flags & syn == 0 drop
	}
}`

// An Address is an IP address whose ports all lead to one server.
type Address string

// Everywhere stands for all addresses of NewAddress.
const Everywhere Address = "127.0.1.0/24"

// A Network is the network of an island. Only the test's own goroutine may call its methods. They
// end the test if they fail.
type Network struct {
	t                testing.TB
	addresses, hosts int // how many there are
	names            map[string]Address
	hostsFile        string
}

// NewAddress returns a new address for the server with this URL.
func (n *Network) NewAddress(serverURL string) Address {
	n.addresses++
	a := Address(fmt.Sprint("127.0.1.", n.addresses))
	n.Reassign(a, serverURL)
	return a
}

// Reassign leads new connections of an address to another server.
func (n *Network) Reassign(a Address, serverURL string) {
	n.rule("addresses", "ip daddr %s dnat to %s", a, n.parse(serverURL).Host)
}

// Point lets a name resolve to an address.
func (n *Network) Point(name string, to Address) {
	n.names[name] = to
	n.writeNames()
}

// Lookup returns the address to which a name points.
func (n *Network) Lookup(name string) Address { return n.names[name] }

func (n *Network) writeNames() {
	machine, err := os.Hostname()
	n.check(err)
	text := "127.0.0.1 localhost " + machine + "\n"
	for name, address := range n.names {
		text += fmt.Sprintf("%-15s %s\n", address, name)
	}

	// The text never gets shorter. So the file needs no truncation, during which it would be empty.
	file, err := os.OpenFile(n.hostsFile, os.O_WRONLY, 0)
	n.check(err)
	defer file.Close()
	_, err = file.WriteString(text)
	n.check(err)
}

// A Host stands for the machine of a client. It is a group ID, by which the firewall tells the
// client's connections from those of other processes.
type Host int

// The mark of a connection has its Host, and a bit that ForgetConnections sets.
const (
	firstHost     = 50000
	hostBits      = 0xffff
	rememberedBit = 0x10000
)

// NewHost returns a host for a process that will call Join.
func (n *Network) NewHost() Host {
	h := Host(firstHost + n.hosts)
	n.hosts++
	n.rule("leaving", "ct state new meta skgid %d ct mark set ct mark | %d", h, h)
	return h
}

// Join moves this process to the host. Call it before the first connection.
func (h Host) Join() error { return syscall.Setgid(int(h)) }

// Silence drops all packets to and from an address. Its server keeps running.
func (n *Network) Silence(a Address) {
	n.rule("arriving", "ct original ip daddr %s drop", a)
}

// Cut drops all packets between a host and an address.
func (n *Network) Cut(h Host, from Address) {
	n.rule("arriving", "ct mark & %d == %d ct original ip daddr %s drop", hostBits, h, from)
}

// ForgetConnections drops the packets of all open connections to the addresses, as a NAT does that
// has lost its table. New connections work. It has an effect only once.
func (n *Network) ForgetConnections() {
	n.rule("leaving", "tcp flags & (syn | ack) == syn ct mark set ct mark | %d", rememberedBit)
	n.rule("arriving", "ct mark & %d == 0 ct original ip daddr %s drop", rememberedBit, Everywhere)
}

// Vanish ends a server as if its machine had lost power. Neither its clients nor the other nodes of
// its cluster get another packet from it.
func (n *Network) Vanish(s *servers.Server) {
	// A paused server opens no connection that the rules would miss.
	n.check(s.Pause())

	var rules []string
	for _, socket := range n.sockets(s.PID()) {
		match := "ct reply proto-src " + socket.port
		if !socket.listens {
			match = "ct original proto-src " + socket.port + " ct original proto-dst " + socket.peerPort
		}
		rules = append(rules, insertion("arriving", match+" drop"))
	}
	if len(rules) == 0 {
		n.t.Fatalf("island: found no socket of %s", s.Kind())
	}
	n.command("nft", strings.Join(rules, "\n"))
	n.check(s.Kill())
}

// Clients returns how many connections a server has on the port of its URL.
func (n *Network) Clients(s *servers.Server) (count int) {
	port := n.parse(s.URL()).Port()
	for _, socket := range n.sockets(s.PID()) {
		if !socket.listens && socket.port == port {
			count++
		}
	}
	return count
}

type socket struct {
	listens        bool
	port, peerPort string
}

// sockets returns the TCP sockets of a process.
func (n *Network) sockets(pid int) (all []socket) {
	const state, local, peer = 0, 3, 4 // columns
	portOf := func(address string) string { return address[strings.LastIndex(address, ":")+1:] }

	for line := range strings.Lines(n.command("ss", "--tcp", "--all", "--numeric", "--processes")) {
		if strings.Contains(line, fmt.Sprintf("pid=%d,", pid)) {
			columns := strings.Fields(line)
			all = append(all, socket{columns[state] == "LISTEN", portOf(columns[local]), portOf(columns[peer])})
		}
	}
	return all
}

func (n *Network) rule(chain, format string, args ...any) {
	n.command("nft", insertion(chain, fmt.Sprintf(format, args...)))
}

// insertion returns the command that puts a rule for TCP before the older rules of a chain.
func insertion(chain, rule string) string {
	return "insert rule ip island " + chain + " meta l4proto tcp " + rule
}

func (n *Network) command(program string, args ...string) string {
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		n.t.Fatalf("island: %s %q: %v; it printed:\n%s", program, args, err, out)
	}
	return string(out)
}

func (n *Network) parse(serverURL string) *url.URL {
	u, err := url.Parse(serverURL)
	if err != nil {
		n.t.Fatal("island: the URL of a server can't be parsed") // the error would have its password
	}
	return u
}

func (n *Network) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal("island: ", err)
	}
}
