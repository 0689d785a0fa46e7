package kafka_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// beginTransaction publishes one message in a transaction, and returns a function that
// commits it.
func (s *subscription) beginTransaction(t testing.TB, id string) (commit func()) {
	t.Helper()
	client := s.client(t, kgo.TransactionalID(servers.UniqueName("shop")))
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	r := &kgo.Record{Topic: s.topic, Value: []byte("x"), Headers: []kgo.RecordHeader{{Key: "ce_id", Value: []byte(id)}}}
	if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
	}
}

// TestLatestWaitsForAnOpenTransaction has a group start at the end while a transaction is
// open. Its message is committed later, and must be delivered.
func TestLatestWaitsForAnOpenTransaction(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	s.config.Start = kafkabroker.Latest
	s.publish(t, s.numbered(0, 2, 1)...)
	commit := s.beginTransaction(t, "open")
	source := s.source(t)
	expectNone(t, source, time.Second)
	await.True(t, waitTimeout, "the group's first offset", func() bool { return s.committedOffset(t, 0) >= 0 })
	commit()
	if d := brokersuite.Receive(t, source, 1)[0]; brokersuite.ID(t, d) != "open" {
		t.Errorf("received %s, want the message of the transaction", brokersuite.ID(t, d))
	} else {
		brokersuite.Ack(t, d)
	}
}

// TestEndOfTransactionIsNoMessage has the end of a transaction after the last message,
// where it takes an offset. If retention removes it, no loss may be reported.
func TestEndOfTransactionIsNoMessage(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	s.config.Start = kafkabroker.Refuse
	if answer, err := s.admin(t).CommitOffsets(t.Context(), s.config.Group, offsetsAt(s.topic, 0)); err != nil || answer.Error() != nil {
		t.Fatal(err, answer.Error())
	}
	s.beginTransaction(t, "m-0")()
	source := s.source(t)
	brokersuite.Ack(t, brokersuite.Receive(t, source, 1)...)
	expectNone(t, source, time.Second)
	await.True(t, waitTimeout, "the offset after the transaction", func() bool { return s.committedOffset(t, 0) == 2 })
	deleteRecordsBefore(t, s, 2)
	s.beginTransaction(t, "m-1")()
	d := brokersuite.Receive(t, source, 1)[0]
	if brokersuite.ID(t, d) != "m-1" {
		t.Errorf("received %s, want m-1", brokersuite.ID(t, d))
	}
	brokersuite.Ack(t, d)
	expectNone(t, source, time.Second)
	brokersuite.CloseSource(t, source)
	deleteRecordsBefore(t, s, 4)
	source = s.source(t)
	s.publish(t, s.numbered(2, 1, 1)...)
	if d := brokersuite.Receive(t, source, 1)[0]; brokersuite.ID(t, d) != "m-2" {
		t.Errorf("received %s, want m-2", brokersuite.ID(t, d))
	}
	if all := s.losses.list(); len(all) > 0 {
		t.Errorf("losses were reported: %v", all)
	}
}
