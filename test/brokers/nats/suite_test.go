package nats

import (
	"context"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestSuite is not parallel, because the suite counts the goroutines of the process.
func TestSuite(t *testing.T) { runSuite(t, servers.NATS(t), newSubscription) }

func TestSuiteWithSingleActive(t *testing.T) { runSuite(t, servers.NATS(t), newSingleActive) }

func TestSuiteOnOldestServer(t *testing.T) {
	servers.Long(t)
	runSuite(t, servers.StartNATS(t, servers.Options{Version: servers.Oldest}).URL(), newSubscription)
}

func runSuite(t *testing.T, url string, create func(testing.TB, string, time.Duration) *subscription) {
	t.Helper()
	brokersuite.RunChecks(t, 2*time.Second, func(t *testing.T, lease time.Duration) *brokertest.Fixture {
		s := create(t, url, lease)
		f := s.fixture()
		f.Recreate = func(context.Context) error { s.recreate(t); return nil }
		return f
	})
}

// TestOutage runs the suite's check of an outage with a server that is killed.
func TestOutage(t *testing.T) {
	t.Parallel()
	runOutage(t, newSubscription)
}

func TestOutageWithSingleActive(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	runOutage(t, newSingleActive)
}

func runOutage(t *testing.T, create func(testing.TB, string, time.Duration) *subscription) {
	t.Helper()
	server := servers.StartNATS(t, servers.Options{})
	brokertest.RunOutage(t, func(t *testing.T) *brokertest.Fixture {
		f := create(t, server.URL(), 2*time.Second).fixture()
		f.Stop, f.Start = server.Kill, server.Restart
		return f
	})
}
