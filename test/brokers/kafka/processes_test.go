package kafka_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestProcesses runs brokersuite's scenarios with worker processes that are killed.
func TestProcesses(t *testing.T) {
	brokersuite.Run(t, brokersuite.Fixture{
		Shared: servers.Kafka,
		Start:  func(t testing.TB) *servers.Server { return servers.StartKafka(t, servers.Options{}) },
		Prepare: func(t testing.TB, server string) brokersuite.Subscription {
			s := newSubscription(t, brokerAddresses(server), kafkabroker.TopicConfig{Partitions: 2})
			publisher, err := kafkabroker.NewPublisher(t.Context(), kafkabroker.PublisherConfig{Brokers: s.config.Brokers})
			if err != nil {
				t.Fatal(err)
			}
			admin := s.admin(t)
			return brokersuite.Subscription{
				SourceURL: "kafka://" + strings.Join(s.config.Brokers, ",") + "/" + s.topic + "/" + s.config.Group +
					"?session=2s&rebalance=5s&drain=3s",
				Publisher: publisher,
				Topic:     s.topic,
				Left:      func(ctx context.Context) (int, error) { return remaining(ctx, admin, s) },
				Consumers: func(ctx context.Context) (int, error) {
					groups, err := admin.DescribeGroups(ctx, s.config.Group)
					if err != nil {
						return 0, err
					}
					return len(groups[s.config.Group].Members), nil
				},
			}
		},
		Lease:    2 * time.Second,
		Restarts: 3, // starting the broker takes seconds
		NoRelay:  "a broker tells its clients its own address (advertised.listeners)",
	})
}

func remaining(ctx context.Context, admin *kadm.Client, s *subscription) (int, error) {
	ends, err := admin.ListEndOffsets(ctx, s.topic)
	if err != nil {
		return 0, err
	}
	committed, err := admin.FetchOffsets(ctx, s.config.Group)
	if err != nil {
		return 0, err
	}
	n := int64(0)
	ends.Each(func(end kadm.ListedOffset) {
		n += end.Offset
		if o, ok := committed.Lookup(s.topic, end.Partition); ok {
			n -= max(o.At, 0)
		}
	})
	return int(n), nil
}

func openURL(ctx context.Context, url string) (broker.Source, error) {
	return kafkabroker.OpenSource(ctx, url)
}

// processLock is long enough for a broker on a busy machine.
const processLock = 4 * time.Second

// TestShareProcesses runs the same scenarios with members of a share group. It has the
// broker's default limit of 5 deliveries.
func TestShareProcesses(t *testing.T) {
	servers.Long(t)
	brokersuite.Run(t, brokersuite.Fixture{
		Shared: servers.Kafka,
		Prepare: func(t testing.TB, server string) brokersuite.Subscription {
			s := newShareGroup(t, brokerAddresses(server), 1, processLock)
			publisher, err := kafkabroker.NewPublisher(t.Context(), kafkabroker.PublisherConfig{Brokers: s.config.Brokers})
			if err != nil {
				t.Fatal(err)
			}
			return brokersuite.Subscription{
				SourceURL: "kafka://" + strings.Join(s.config.Brokers, ",") + "/" + s.topic + "/" + s.config.Group +
					"?protocol=share&lock=" + processLock.String() + "&ensure=true",
				Publisher: publisher,
				Topic:     s.topic,
			}
		},
		Lease:   processLock,
		NoRelay: "a broker tells its clients its own address (advertised.listeners)",
	})
}
