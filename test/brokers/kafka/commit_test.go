package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestALaterAckCoversNoEarlierFailure settles messages 11 and 12 while message 10 fails.
// The group must stay at offset 10, also over a restart, until message 10 is settled.
func TestALaterAckCoversNoEarlierFailure(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	s.publish(t, s.numbered(0, 13, 3)...)
	source := s.source(t)
	brokersuite.Ack(t, brokersuite.Receive(t, source, 10)...)
	rest := brokersuite.Receive(t, source, 3)
	var group sync.WaitGroup
	for _, d := range rest[1:] {
		group.Go(func() { brokersuite.Ack(t, d) })
	}
	group.Wait()
	if err := rest[0].Nack(t.Context(), time.Hour); err != nil {
		t.Fatal(err)
	}
	if at := s.committedOffset(t, 0); at != 10 {
		t.Fatalf("the group is at %d, want 10", at)
	}
	brokersuite.CloseSource(t, source)
	if at := s.committedOffset(t, 0); at != 10 {
		t.Fatalf("after Close the group is at %d, want 10", at)
	}
	source = s.source(t)
	again := brokersuite.Receive(t, source, 3)
	for i, d := range again {
		if want := fmt.Sprintf("m-%d", 10+i); brokersuite.ID(t, d) != want {
			t.Errorf("received %s, want %s", brokersuite.ID(t, d), want)
		}
		if _, redelivered := d.Attempt(); !redelivered {
			t.Errorf("%s is not reported as perhaps delivered before", brokersuite.ID(t, d))
		}
	}
	brokersuite.Ack(t, again[2], again[1], again[0])
	if at := s.committedOffset(t, 0); at != 13 {
		t.Errorf("the group is at %d, want 13", at)
	}
}

// TestTheTwinThatCommitsWhatIsDone commits the offset of each message that is done, as many
// programs do. So it skips the message that failed.
func TestTheTwinThatCommitsWhatIsDone(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	s.publish(t, s.numbered(0, 13, 3)...)
	client := s.groupMember(t)
	rs := poll(t, client, 13)
	if err := client.CommitRecords(t.Context(), rs[12]); err != nil {
		t.Fatal(err)
	}
	if at := s.committedOffset(t, 0); at == 10 {
		t.Error("the faulty consumer did not skip message 10: the group is at 10")
	}
}

// groupMember returns a client of the client library that is a member of the group.
func (s *subscription) groupMember(t testing.TB, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	return s.client(t, append([]kgo.Opt{kgo.ConsumerGroup(s.config.Group), kgo.ConsumeTopics(s.topic), kgo.DisableAutoCommit(),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.SessionTimeout(s.config.Session), kgo.HeartbeatInterval(shortSession / 3),
		kgo.Balancers(kgo.CooperativeStickyBalancer())}, options...)...)
}

func poll(t testing.TB, client *kgo.Client, n int) []*kgo.Record {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	var rs []*kgo.Record
	for len(rs) < n {
		fetches := client.PollRecords(ctx, n-len(rs))
		if ctx.Err() != nil {
			t.Fatalf("received only %d of %d records: %v", len(rs), n, fetches.Err())
		}
		rs = append(rs, fetches.Records()...)
	}
	return rs
}

// TestALateAckOfAMemberThatWasForgottenIsRefused blocks the network of source A while it
// has message 10, until the group gives the partition to B, which commits offset 50. Then A
// acknowledges message 10.
func TestALateAckOfAMemberThatWasForgottenIsRefused(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{}).withSession(t, shortSession)
	s.publish(t, s.numbered(0, 50, 3)...)
	network := newNetwork()
	c := s.config
	c.Options = []kgo.Opt{network.option()}
	a := openSource(t, c)
	brokersuite.Ack(t, brokersuite.Receive(t, a, 10)...)
	late := brokersuite.Receive(t, a, 1)[0]
	network.freeze()
	b := s.source(t)
	ds := brokersuite.Receive(t, b, 40)
	if _, redelivered := ds[0].Attempt(); !redelivered {
		t.Error("the messages of the lost member are not reported as perhaps delivered before")
	}
	brokersuite.Ack(t, ds...)
	if at := s.committedOffset(t, 0); at != 50 {
		t.Fatalf("B has committed %d, want 50", at)
	}
	network.thaw()
	if err := ackOverOutages(t, late); !errors.Is(err, broker.ErrLost) {
		t.Errorf("A's late Ack returned %v, want ErrLost", err)
	}
	select {
	case <-late.Lost():
	case <-time.After(waitTimeout):
		t.Error("A's delivery is not lost")
	}
	// A joins the group again. Its Ack must be refused nevertheless.
	expectNone(t, a, time.Second)
	if err := late.Ack(t.Context()); !errors.Is(err, broker.ErrLost) {
		t.Errorf("A's second Ack returned %v, want ErrLost", err)
	}
	brokersuite.CloseSource(t, a)
	if at := s.committedOffset(t, 0); at != 50 {
		t.Errorf("the group is at %d, want 50", at)
	}
}

// ackOverOutages acknowledges as a worker does: it tries again after an outage, unless the
// delivery was lost by it.
func ackOverOutages(t testing.TB, d broker.Delivery) (err error) {
	t.Helper()
	await.True(t, waitTimeout, "an answer to Ack", func() bool {
		err = d.Ack(t.Context())
		return errors.Is(err, broker.ErrLost) || !errors.Is(err, broker.ErrOutage)
	})
	return err
}

// TestTheTwinThatCommitsInANewGenerationsName is removed from the group, joins again, and
// commits its old offset. The group accepts that and goes back.
func TestTheTwinThatCommitsInANewGenerationsName(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{}).withSession(t, shortSession)
	s.publish(t, s.numbered(0, 50, 3)...)
	network := newNetwork()
	a := s.groupMember(t, network.option())
	late := poll(t, a, 11)[10]
	network.freeze()
	b := s.source(t)
	brokersuite.Ack(t, brokersuite.Receive(t, b, 50)...)
	network.thaw()
	await.True(t, waitTimeout, "the faulty member's commit", func() bool {
		a.PollRecords(nil, 100) //nolint:staticcheck // nil: don't wait
		return a.CommitRecords(t.Context(), late) == nil
	})
	if at := s.committedOffset(t, 0); at != 11 {
		t.Errorf("the group did not accept the old offset: it is at %d", at)
	}
}

// TestALateAckAfterARebalanceIsRefused has A handle message 10 for longer than a rebalance
// waits. The partition goes to B, which commits offset 50.
func TestALateAckAfterARebalanceIsRefused(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Partitions: 2}).withSession(t, shortSession)
	s.config.Drain = 500 * time.Millisecond
	a := s.source(t)
	client := s.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range 100 {
		r := &kgo.Record{Topic: s.topic, Partition: int32(i % 2), Value: []byte("x")}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	// In each partition, 10 messages are settled, and the next is being handled.
	held := map[string]broker.Delivery{}
	done := map[string]int{}
	for len(held) < 2 {
		d := brokersuite.Receive(t, a, 1)[0]
		switch p := partitionOf(d); {
		case done[p] < 10:
			brokersuite.Ack(t, d)
			done[p]++
		case held[p] == nil:
			held[p] = d
		}
	}
	b := s.source(t)
	moved := ""
	last := map[string]broker.Delivery{}
	for moved == "" || done["b "+moved] < 40 {
		d := brokersuite.Receive(t, b, 1)[0]
		moved = partitionOf(d)
		done["b "+moved]++
		last[moved] = d
		brokersuite.Ack(t, d)
	}
	late := held[moved]
	select {
	case <-late.Lost():
	case <-time.After(waitTimeout):
		t.Fatal("A's delivery is not lost")
	}
	if err := late.Ack(t.Context()); !errors.Is(err, broker.ErrLost) {
		t.Errorf("A's late Ack returned %v, want ErrLost", err)
	}
	stays := "0"
	if moved == "0" {
		stays = "1"
	}
	if err := ackOverOutages(t, held[stays]); err != nil {
		t.Errorf("Ack of the partition that stayed: %v", err)
	}
	brokersuite.CloseSource(t, a)
	for n, p := range []string{"0", "1"} {
		want := int64(50)
		if p == stays {
			want = 11
		}
		if at := s.committedOffset(t, int32(n)); at < want || p == moved && at != want {
			t.Errorf("the group is at %d in partition %s, want %d", at, p, want)
		}
	}
}

// partitionOf returns the number in topic/partition/offset.
func partitionOf(d broker.Delivery) string {
	var parts []byte
	slashes := 0
	for _, c := range []byte(d.Coordinates()) {
		if c == '/' {
			slashes++
		} else if slashes == 1 {
			parts = append(parts, c)
		}
	}
	return string(parts)
}
