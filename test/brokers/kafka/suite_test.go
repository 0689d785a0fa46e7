package kafka_test

import (
	"context"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestSuiteOnOnePartition(t *testing.T) {
	brokers := brokerAddresses(servers.Kafka(t))
	brokersuite.RunChecks(t, shortSession, func(t *testing.T, session time.Duration) *brokertest.Fixture {
		s := newSubscription(t, brokers, kafkabroker.TopicConfig{}).withSession(t, session)
		f := s.fixture()
		f.Recreate = func(context.Context) error { s.recreate(t); return nil }
		return f
	})
}

func TestSuiteOnFourPartitions(t *testing.T) {
	servers.Long(t)
	brokers := brokerAddresses(servers.Kafka(t))
	brokersuite.RunChecks(t, shortSession, func(t *testing.T, session time.Duration) *brokertest.Fixture {
		return newSubscription(t, brokers, kafkabroker.TopicConfig{Partitions: 4}).withSession(t, session).fixture()
	})
}

// TestOutage runs the suite's check of an outage with a broker that is killed.
func TestOutage(t *testing.T) {
	t.Parallel()
	server := servers.StartKafka(t, servers.Options{})
	brokertest.RunOutage(t, func(t *testing.T) *brokertest.Fixture {
		f := newSubscription(t, brokerAddresses(server.URL()), kafkabroker.TopicConfig{}).withSession(t, shortSession).fixture()
		f.Stop, f.Start = server.Kill, server.Restart
		return f
	})
}
