package kafka_test

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A member learns from a commit, before its next heartbeat, that the group has removed it. It is
// the only member, so it gets the same partitions again. Both must start at their committed offsets.
func TestARemovedMemberGoesOnAfterARefusedCommit(t *testing.T) {
	t.Parallel()
	for _, protocol := range []kafkabroker.Protocol{kafkabroker.Classic, kafkabroker.Consumer} {
		t.Run(string(protocol), func(t *testing.T) {
			t.Parallel()
			s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Partitions: 2})
			s.config.Protocol = protocol

			// With the classic protocol, one heartbeat follows the join. The next must come too late.
			heartbeats := new(heartbeatCounter)
			s.config.Options = []kgo.Opt{kgo.SessionTimeout(5 * waitTimeout), kgo.HeartbeatInterval(2 * waitTimeout), kgo.WithHooks(heartbeats)}
			source := s.source(t)

			s.publishToEach(t, 2)
			before := brokersuite.Receive(t, source, 2)
			if protocol == kafkabroker.Classic {
				// The source has sent another heartbeat before it joined, to check its rights.
				await.True(t, waitTimeout, "the member's first heartbeat", func() bool { return heartbeats.answered.Load() >= 2 })
			}

			s.removeOnlyMember(t)
			if err := ackOverOutages(t, before[0]); !errors.Is(err, broker.ErrLost) {
				t.Fatalf("Ack returned %v, want ErrLost", err)
			}

			s.publishToEach(t, 2)
			after := brokersuite.Receive(t, source, 4)
			for _, old := range before {
				if !slices.ContainsFunc(after, func(d broker.Delivery) bool { return d.Coordinates() == old.Coordinates() }) {
					t.Errorf("%s was not delivered again", old.Coordinates())
				}
				select {
				case <-old.Lost():
				case <-time.After(waitTimeout):
					t.Errorf("the first delivery of %s is not lost", old.Coordinates())
				}
			}

			for _, d := range after {
				if err := ackOverOutages(t, d); err != nil {
					t.Fatal(err)
				}
			}
			for partition := range int32(2) {
				if at := s.committedOffset(t, partition); at != 2 {
					t.Errorf("the group is at %d in partition %d, want 2", at, partition)
				}
			}
		})
	}
}

// A heartbeatCounter counts the heartbeats of the classic protocol.
type heartbeatCounter struct{ answered atomic.Int64 }

func (c *heartbeatCounter) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if kmsg.Key(key) == kmsg.Heartbeat && err == nil {
		c.answered.Add(1)
	}
}

// publishToEach publishes one message to each of the first partitions.
func (s *subscription) publishToEach(t testing.TB, partitions int32) {
	t.Helper()
	client := s.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for partition := range partitions {
		r := &kgo.Record{Topic: s.topic, Partition: partition, Value: []byte("x")}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// removeOnlyMember removes the member from its group, as if its session had expired.
func (s *subscription) removeOnlyMember(t testing.TB) {
	t.Helper()
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group = s.config.Group
	request.Members = []kmsg.LeaveGroupRequestMember{{MemberID: s.onlyMember(t)}}

	answer, err := request.RequestWith(t.Context(), s.client(t))
	if err == nil {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	if err == nil {
		err = kerr.ErrorForCode(answer.Members[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// onlyMember returns the ID of the group's member.
func (s *subscription) onlyMember(t testing.TB) string {
	t.Helper()
	if s.config.Protocol == kafkabroker.Consumer {
		groups, err := s.admin(t).DescribeConsumerGroups(t.Context(), s.config.Group)
		members := groups[s.config.Group].Members
		if err != nil || len(members) != 1 {
			t.Fatalf("the group has %d members, want 1: %v", len(members), err)
		}
		return members[0].MemberID
	}

	groups, err := s.admin(t).DescribeGroups(t.Context(), s.config.Group)
	members := groups[s.config.Group].Members
	if err != nil || len(members) != 1 {
		t.Fatalf("the group has %d members, want 1: %v", len(members), err)
	}
	return members[0].MemberID
}
