package sqs_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/internal/integration/brokersuite"
	"github.com/yekbar-go/yekbar/internal/integration/servers"
)

func TestSuite(t *testing.T) {
	forEachKind(t, func(t *testing.T, suffix string) {
		server := servers.ElasticMQ(t)
		brokertest.Run(t, func(t *testing.T) *brokertest.Fixture {
			brokersuite.LongRedeliveries(t)
			return newQueue(t, server, suffix, sqsbroker.QueueConfig{}).fixture(t)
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
			f := newQueue(t, server.URL(), suffix, sqsbroker.QueueConfig{}).fixture(t)
			f.Stop, f.Start = server.Kill, server.Restart
			return f
		})
	})
}
