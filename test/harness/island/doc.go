// Package island runs a test in a private network, in which packets can be dropped. A proxy on
// loopback can't do that: its kernel still accepts connections, and answers keep-alives.
//
// An island is a process with its own Linux namespaces for the network, mounts, processes and
// shared memory. Its only interface is loopback, so it has no route to the outside. The namespaces
// have no names. When the test ends or is killed, the kernel removes them with all their
// processes, firewall rules and data. Making an island needs root.
//
// A test calls Run, which starts the same test again on an island. There, Inside is true, and the
// test calls Enter. Package servers works as usual, but can download nothing.
//
// Servers listen on 127.0.0.1. The island's firewall gives them further addresses, and its own
// /etc/hosts gives them names. Go keeps such a name for 5 s, like the DNS record of a hosted
// database. Packets are dropped when they arrive, because the sender would be told of a drop on
// the way out.
package island
