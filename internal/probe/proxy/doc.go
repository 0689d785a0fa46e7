// Package proxy breaks the connection between a client and a real server at the
// moment that a test chooses: for example before a COMMIT reaches the server, or
// after the COMMIT and before its reply reaches the client.
//
//	p := proxy.Start(t, servers.PostgreSQL(t))
//	fault := p.Arm(proxy.Fault{On: proxy.Commit, Do: proxy.CutAfterReply})
//	... run the code under test with p.URL() ...
//	if err := fault.Wait(ctx); err != nil { // waits until the fault has happened
//		t.Fatal(err)
//	}
//
// The proxy reads the protocols of PostgreSQL (version 3), MySQL, NATS and AMQP
// 0-9-1 in both directions. So it finds a message however TCP splits it, and knows
// when a reply is complete. It can't read encrypted or compressed connections: it
// closes them, and Close returns an error. It hides MySQL's offer of TLS. A [TCP] proxy
// reads nothing, and works with any protocol. [Proxy.SetLatency] puts the server across a
// network, for benchmarks.
//
// Our tests, bench/peers, yekbar verify and yekbar demo use it; libraries must not. Its
// tests with real servers are in test/brokers/proxy.
package proxy
