package kafka_test

import (
	"context"
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestATopicThatIsCreatedAgain deletes a topic and creates it again while a source and a
// publisher are open. The new messages have the same offsets as the old ones, and must be
// taken for other messages.
func TestATopicThatIsCreatedAgain(t *testing.T) {
	t.Parallel()
	for _, start := range []kafkabroker.Start{kafkabroker.Earliest, kafkabroker.Latest} {
		t.Run(string(start), func(t *testing.T) {
			t.Parallel()
			s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
			source, publisher := s.source(t), s.publisher(t)
			publish := func(ids ...string) {
				t.Helper()
				for _, id := range ids {
					m := &yekbar.Message{ID: id, Topic: s.topic, Payload: []byte("x")}
					if err := publisher.Publish(t.Context(), []*yekbar.Message{m}); err != nil {
						t.Fatalf("publishing %s: %v", id, err)
					}
				}
			}
			publish("old-0", "old-1", "old-2")
			old := brokersuite.Receive(t, source, 3)
			brokersuite.Ack(t, old[0])
			before, err := source.Positions(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			s.config.Start = start
			s.recreate(t)
			publish("new-0", "new-1")

			fresh := receiveOverOutages(t, source, 2)
			for i, d := range fresh {
				if want := []string{"new-0", "new-1"}[i]; brokersuite.ID(t, d) != want {
					t.Errorf("received %s, want %s", brokersuite.ID(t, d), want)
				}
			}
			former := func(d broker.Delivery) string {
				r, ok := d.(broker.Renamed)
				if !ok {
					t.Fatalf("%T has no FormerCoordinates", d)
				}
				return r.FormerCoordinates()
			}
			if former(fresh[0]) != s.topic+"/0/0" || former(old[0]) != former(fresh[0]) || old[0].Coordinates() == fresh[0].Coordinates() {
				t.Errorf("the coordinates are %s and %s, were %s and %s", old[0].Coordinates(), fresh[0].Coordinates(), former(old[0]), former(fresh[0]))
			}
			if err := old[1].Ack(t.Context()); !errors.Is(err, broker.ErrLost) {
				t.Errorf("Ack of a message of the deleted topic returned %v, want ErrLost", err)
			}
			brokersuite.Ack(t, fresh...)
			if at := s.committedOffset(t, 0); at != 2 {
				t.Errorf("the group is at %d, want 2", at)
			}
			expectLoss(t, s, kafkabroker.Loss{Topic: s.topic, From: 3, To: 0})

			// A position in the old topic leads to the beginning of the new one.
			brokersuite.CloseSource(t, source)
			source = s.source(t)
			if err := source.Rewind(t.Context(), before); err != nil {
				t.Fatal(err)
			}
			if again := brokersuite.Receive(t, source, 2); brokersuite.ID(t, again[0]) != "new-0" {
				t.Errorf("after Rewind the first message is %s, want new-0", brokersuite.ID(t, again[0]))
			}
		})
	}
}

// TestALateCommitAfterATopicIsCreatedAgain commits an offset of the deleted topic to the
// new one. Brokers before Kafka 4.1 accept this, because they take commits by the topic's
// name. No new message may be skipped.
func TestALateCommitAfterATopicIsCreatedAgain(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	s.publish(t, s.numbered(0, 3, 1)...)
	source := s.source(t)
	brokersuite.Ack(t, brokersuite.Receive(t, source, 3)...)
	brokersuite.CloseSource(t, source)
	late, err := s.admin(t).FetchOffsets(t.Context(), s.config.Group)
	if err != nil {
		t.Fatal(err)
	}
	s.recreate(t)
	s.publish(t, s.numbered(3, 5, 1)...)
	if answer, err := s.admin(t).CommitOffsets(t.Context(), s.config.Group, late.Offsets()); err != nil || answer.Error() != nil {
		t.Fatal(err, answer.Error())
	}
	source = s.source(t)
	ds := brokersuite.Receive(t, source, 5)
	if brokersuite.ID(t, ds[0]) != "m-3" {
		t.Errorf("the first message is %s, want m-3", brokersuite.ID(t, ds[0]))
	}
	brokersuite.Ack(t, ds...)
	expectLoss(t, s, kafkabroker.Loss{Topic: s.topic, From: 3, To: 0})
	if at := s.committedOffset(t, 0); at != 5 {
		t.Errorf("the group is at %d, want 5", at)
	}
}

// TestShareRecreatedTopic does the same with a share group, which has no positions.
func TestShareRecreatedTopic(t *testing.T) {
	t.Parallel()
	s := newShareGroup(t, brokerAddresses(servers.Kafka(t)), 1, shortLock)
	source := s.shareSourceWithMaxDeliveries(t)
	s.publish(t, s.numbered(0, 1, 1)...)
	old := brokersuite.Receive(t, source, 1)[0]
	s.recreate(t)
	s.publish(t, s.numbered(1, 1, 1)...)
	fresh := receiveOverOutages(t, source, 1)[0]
	if brokersuite.ID(t, fresh) != "m-1" || old.Coordinates() == fresh.Coordinates() {
		t.Errorf("received %s at %s, want m-1; m-0 was at %s", brokersuite.ID(t, fresh), fresh.Coordinates(), old.Coordinates())
	}
	if err := ackOverOutages(t, old); !errors.Is(err, broker.ErrLost) {
		t.Errorf("Ack of a message of the deleted topic returned %v, want ErrLost", err)
	}
	brokersuite.Ack(t, fresh)
}

func (s *subscription) recreate(t testing.TB) {
	t.Helper()
	if answer, err := s.admin(t).DeleteTopics(t.Context(), s.topic); err != nil || answer.Error() != nil {
		t.Fatal(err, answer.Error())
	}
	topics := kafkabroker.TopicConfig{Brokers: s.config.Brokers, Topics: []string{s.topic}, Partitions: 1}
	await.True(t, waitTimeout, "the topic's deletion", func() bool {
		found, err := s.admin(t).ListTopics(t.Context(), s.topic)
		return err == nil && !found.Has(s.topic)
	})
	retryOutages(t.Context(), t, func() error { return kafkabroker.EnsureTopics(t.Context(), topics) })
}

// receiveOverOutages receives n deliveries, and tries again after outages.
func receiveOverOutages(t testing.TB, source broker.Source, n int) (ds []broker.Delivery) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for len(ds) < n {
		got, err := source.Receive(ctx, n-len(ds))
		if err != nil && !errors.Is(err, broker.ErrOutage) {
			t.Fatalf("waiting for delivery %d of %d: %v", len(ds)+1, n, err)
		}
		ds = append(ds, got...)
	}
	return ds
}
