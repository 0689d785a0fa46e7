package sqs_test

import (
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestSuite(t *testing.T) {
	forEachKind(t, func(t *testing.T, suffix string) {
		server := servers.ElasticMQ(t)
		brokersuite.RunChecks(t, shortLease, func(t *testing.T, lease time.Duration) *brokertest.Fixture {
			brokersuite.LongRedeliveries(t)
			if strings.HasSuffix(t.Name(), "ReceiveBytes") {
				servers.Long(t) // ElasticMQ is slow with large messages
			}
			return newQueue(t, server, suffix, sqsbroker.QueueConfig{Visibility: lease}).fixture(t)
		})
	})
}

// TestOutage kills the server, which keeps its messages in a file.
func TestOutage(t *testing.T) {
	t.Parallel()
	forEachKind(t, func(t *testing.T, suffix string) {
		t.Parallel()
		server := servers.StartElasticMQ(t, servers.Options{})
		brokertest.RunOutage(t, func(t *testing.T) *brokertest.Fixture {
			f := newQueue(t, server.URL(), suffix, sqsbroker.QueueConfig{Visibility: shortLease}).fixture(t)
			f.Stop, f.Start = server.Kill, server.Restart
			return f
		})
	})
}
