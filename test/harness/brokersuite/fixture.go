package brokersuite

import (
	"context"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// An Open opens a source by its URL, such as the adapter's OpenSource. Worker
// processes call it.
type Open func(ctx context.Context, url string) (broker.Source, error)

// A Fixture tells the suite how to use the adapter. Shared, Prepare and Lease are required.
type Fixture struct {
	// Shared returns the URL of a server that all tests share, such as servers.NATS. It
	// returns "" for a broker that has no server.
	Shared func(t testing.TB) string
	// Start starts a server for one test, which kills and restarts it. Nil if there is no
	// server to restart.
	Start func(t testing.TB) *servers.Server
	// Prepare makes a new, empty subscription on the server and removes it with t.Cleanup.
	// Tests call it at the same time.
	Prepare func(t testing.TB, server string) Subscription
	// Lease is the longest time until a killed worker's message is delivered again:
	// the broker's lease, session timeout or visibility timeout. Use 1 or 2 s, so
	// that the suite is fast.
	Lease time.Duration
	// Ordered is the reason why the server must be stopped in an orderly way
	// instead of being killed: what it may lose when it is killed. Default: "", it
	// is killed.
	Ordered string
	// Restarts is how often the server is restarted while a worker runs. Default: 20. Use
	// fewer only if a restart takes seconds. The short tests restart it once.
	Restarts int
	// CountsUnsent is the reason why the server may count a delivery that it never sent.
	// Default: "", its count is exact.
	CountsUnsent string
	// NoRelay is the reason why a source can't connect through a proxy on another port. For
	// example, the broker tells its clients its own address. Default: "", it can.
	NoRelay string
	// Via returns the source's URL with another address. Default: replace the URL's
	// host and port.
	Via func(t testing.TB, sourceURL, address string) string
}

// A Subscription is where one test receives and publishes messages.
type Subscription struct {
	// SourceURL is the URL for Open. Several processes open it, also at the same time.
	SourceURL string
	// SecondURL is the URL for a second process at the same time, if one URL allows
	// only one. Default: SourceURL.
	SecondURL string
	// Publisher publishes to Topic. It must not drop a message whose ID it has published
	// before. The suite closes it.
	Publisher broker.Publisher
	// Topic is the messages' topic.
	Topic string
	// Left returns how many messages the broker still has that are not acknowledged. Nil if
	// the server can't tell: then the suite tries to receive one.
	Left func(ctx context.Context) (int, error)
	// Consumers returns how many consumers the server counts for the subscription.
	// Nil if the server can't tell.
	Consumers func(ctx context.Context) (int, error)
}

// withDefaults checks the required fields and sets the defaults of others.
func (f Fixture) withDefaults(t *testing.T) Fixture {
	t.Helper()
	if f.Shared == nil || f.Prepare == nil || f.Lease <= 0 || openSource == nil {
		t.Fatal("brokersuite: set Fixture.Shared, Prepare and Lease, and call brokersuite.Main in the package's TestMain")
	}
	if f.Restarts == 0 {
		f.Restarts = 20
	}
	if testing.Short() {
		f.Restarts = 1
	}
	return f
}

// waitLimit limits each wait of the suite, in addition to the lease.
const waitLimit = 40 * time.Second
