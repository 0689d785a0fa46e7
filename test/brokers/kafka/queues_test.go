package kafka_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// These tests are about messages that a source has fetched and not delivered. The folder
// backlog has those with whole workers.

// large gives messages 50 kB each, so that 400 of them overfill a queue.
func large(ms []*yekbar.Message) []*yekbar.Message {
	payload := bytes.Repeat([]byte{'x'}, 50_000)
	for _, m := range ms {
		m.Payload = payload
	}
	return ms
}

// expectNumbers receives and acknowledges the messages from m-first on, one by one.
func expectNumbers(t testing.TB, source broker.Source, first, n int) {
	t.Helper()
	var ds []broker.Delivery
	for i := range n {
		ds = append(ds, receiveOverOutages(t, source, 1)...)
		if got, want := brokersuite.ID(t, ds[i]), fmt.Sprint("m-", first+i); got != want {
			t.Fatalf("received %s, want %s", got, want)
		}
	}
	slices.Reverse(ds) // only the last Ack waits for a commit
	brokersuite.Ack(t, ds...)
}

// expectSlowly is like expectNumbers with a commit for each message, so that the queue fills.
func expectSlowly(t testing.TB, source broker.Source, first, n int) {
	t.Helper()
	for i := range n {
		expectNumbers(t, source, first+i, 1)
	}
}

func (s *subscription) closeWithoutLoss(t testing.TB, source broker.Source) {
	t.Helper()
	brokersuite.CloseSource(t, source) // waits for the reports
	if all := s.losses.list(); len(all) > 0 {
		t.Errorf("losses were reported: %v", all)
	}
}

func TestPartitionsTakeTurns(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Partitions: 4})
	s.publish(t, s.numbered(0, 4000, 24)...)
	source := s.source(t)

	// The first fetch may lack some partitions. With a commit for each message, the test can't
	// outrun the second fetch.
	keys := map[string]bool{}
	for n := 0; n < 300 && len(keys) < 24; n++ {
		d := brokersuite.Receive(t, source, 1)[0]
		keys[brokersuite.Message(t, d).OrderingKey] = true
		brokersuite.Ack(t, d)
	}
	if len(keys) != 24 {
		t.Errorf("the first 300 messages have %d keys, want all 24", len(keys))
	}
}

func TestQueuedMessagesOutliveRetention(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	s.config.MaxAhead = 2
	s.publish(t, s.numbered(0, 10, 1)...)
	source := s.source(t)
	expectNumbers(t, source, 0, 2)

	deleteRecordsBefore(t, s, 10)
	s.publish(t, s.numbered(10, 5, 1)...)
	expectSlowly(t, source, 2, 13)
	s.closeWithoutLoss(t, source)
}

// A full queue cuts fetches in the middle of batches and transactions.
func TestAFullQueueKeepsTransactions(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	client := s.client(t, kgo.TransactionalID(servers.UniqueName("shop")), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	send := func(ms []*yekbar.Message, end kgo.TransactionEndTry) error {
		var rs []*kgo.Record
		for _, m := range large(ms) {
			rs = append(rs, &kgo.Record{Topic: s.topic, Value: m.Payload, Headers: []kgo.RecordHeader{{Key: "ce_id", Value: []byte(m.ID)}}})
		}
		return errors.Join(client.BeginTransaction(), client.ProduceSync(t.Context(), rs...).FirstErr(), client.EndTransaction(t.Context(), end))
	}
	for i := range 2 {
		if err := errors.Join(send(s.numbered(9000, 400, 1), kgo.TryAbort), send(s.numbered(450*i, 450, 1), kgo.TryCommit)); err != nil {
			t.Fatal(err)
		}
	}

	source := s.source(t)
	expectSlowly(t, source, 0, 100)
	expectNumbers(t, source, 100, 800)
	s.closeWithoutLoss(t, source)
}

// Compaction removes the messages from 1,000 to 1,999 while the partition is paused.
func TestCompactionBehindAQueueIsNoLoss(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartKafka(t, servers.Options{Steady: true, Settings: map[string]string{
		"log.cleanup.policy": "compact", "log.cleaner.backoff.ms": "100", "log.cleaner.min.cleanable.ratio": "0", "log.roll.ms": "100",
	}})
	s := newSubscription(t, brokerAddresses(server.URL()), kafkabroker.TopicConfig{})
	s.publish(t, large(s.numbered(0, 2000, 2000))...)
	source := s.source(t)
	expectSlowly(t, source, 0, 100)

	s.publish(t, s.numbered(3000, 1000, 2000)...)
	await.True(t, waitTimeout, "the compaction", func() bool {
		s.publish(t, s.numbered(9000, 1, 10_000)...) // begins a new segment
		reader := s.client(t, kgo.ConsumeTopics(s.topic), kgo.ConsumeStartOffset(kgo.NewOffset().At(1000)))
		rs := reader.PollRecords(t.Context(), 1).Records()
		return len(rs) == 1 && rs[0].Offset == 2000
	})
	expectNumbers(t, source, 100, 900)
	expectNumbers(t, source, 3000, 1000)
	s.closeWithoutLoss(t, source)
}

// The broker loses the last 20 of 100 messages, of which an open source has finished 50.
func TestATruncationKeepsUnfinishedMessages(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartKafka(t, servers.Options{})
	s := newSubscription(t, brokerAddresses(server.URL()), kafkabroker.TopicConfig{})
	for i := range 10 {
		s.publish(t, s.numbered(10*i, 10, 1)...)
	}
	source := s.source(t)
	expectNumbers(t, source, 0, 50)
	receiveOverOutages(t, source, 10)

	segment := s.segment(t)
	if err := server.Kill(); err != nil {
		t.Fatal(err)
	}
	cutSegment(t, segment, 80)
	if err := server.Restart(); err != nil {
		t.Fatal(err)
	}
	s.publish(t, s.numbered(200, 10, 1)...)

	// The queue may deliver its messages before the source learns of the cut.
	d := receiveOverOutages(t, source, 1)[0]
	for ; brokersuite.ID(t, d) != "m-50"; d = receiveOverOutages(t, source, 1)[0] {
		if brokersuite.ID(t, d) == "m-200" {
			t.Fatal("the unfinished messages before the cut were skipped")
		}
	}
	if at := s.committedOffset(t, 0); at != 50 {
		t.Errorf("the group is at offset %d, want 50", at)
	}
	expectNumbers(t, source, 51, 29)
	expectNumbers(t, source, 200, 10)
}

// A member's last fetch leaves out the busy partition, of which it holds 200 messages.
func TestShareMessagesAreReleasedAfterALook(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := newShareGroup(t, brokerAddresses(servers.Kafka(t)), 2, time.Minute)
	s.publish(t, s.numbered(0, 200, 1)...)
	source := s.shareSource(t)
	held := brokersuite.Receive(t, source, 200)

	r := &kgo.Record{Topic: s.topic, Value: []byte("x")}
	if partitionOf(held[0]) == "0" {
		r.Partition = 1
	}
	second := *r // two messages fill the look, so that no other fetch follows
	if err := s.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), r, &second).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if _, err := receiveFor(t, source, 2, waitTimeout); err != nil {
		t.Fatal(err)
	}
	brokersuite.Ack(t, held[:100]...) // they are still locked
	brokersuite.CloseSource(t, source)

	source = s.shareSource(t)
	for got := 0; got < 102; {
		ds, err := receiveFor(t, source, 102, s.lock/2)
		if err != nil {
			t.Fatalf("%d of 102 messages were released: %v", got, err)
		}
		got += len(ds)
	}
}

// TestStuckPartitionsHoldLittle leaves a message unsettled in each of 100 partitions. It reads
// the heap, so it runs alone.
func TestStuckPartitionsHoldLittle(t *testing.T) {
	servers.Long(t)
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Partitions: 100})
	s.config.MaxAhead = 1
	s.publish(t, large(s.numbered(0, 5000, 5000))...)

	before := heap()
	source := s.source(t)
	brokersuite.Receive(t, source, 100)
	expectNone(t, source, time.Second)
	if grown := heap() - before; grown > 80<<20 {
		t.Errorf("the heap has grown by %d MiB", grown>>20)
	}
}
