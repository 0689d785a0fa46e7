package kafka_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// shortLock is the lock of the suites' share groups. longLock is for tests that must do
// something while a message is locked.
const shortLock, longLock = 2 * time.Second, 6 * time.Second

// newShareGroup creates a topic and a share group.
func newShareGroup(t testing.TB, brokers []string, partitions int, lock time.Duration) *subscription {
	t.Helper()
	s := newSubscription(t, brokers, kafkabroker.TopicConfig{Partitions: partitions})
	s.lock = servers.Lease(t, lock)
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	retryOutages(ctx, t, func() error { return kafkabroker.EnsureShareGroup(ctx, s.shareConfig()) })
	return s
}

func (s *subscription) shareConfig() kafkabroker.ShareConfig {
	return kafkabroker.ShareConfig{Brokers: s.config.Brokers, Topics: s.config.Topics, Group: s.config.Group, Lock: s.lock, Logger: s.config.Logger}
}

func (s *subscription) shareSource(t testing.TB) *kafkabroker.ShareSource {
	t.Helper()
	source, err := kafkabroker.NewShareSource(t.Context(), s.shareConfig())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { brokersuite.CloseSource(t, source) })
	return source
}

// shareSourceWithMaxDeliveries sets the group's limit of deliveries to its maximum, and
// opens a source.
func (s *subscription) shareSourceWithMaxDeliveries(t testing.TB) *kafkabroker.ShareSource {
	t.Helper()
	c := s.shareConfig()
	c.Deliveries = 10
	retryOutages(t.Context(), t, func() error { return kafkabroker.EnsureShareGroup(t.Context(), c) })
	return s.shareSource(t)
}

func (s *subscription) shareFixture() *brokertest.Fixture {
	f := s.fixture()
	f.Source = func(ctx context.Context) (broker.Source, error) {
		return kafkabroker.NewShareSource(ctx, s.shareConfig())
	}
	return f
}

func TestShareSuite(t *testing.T) {
	servers.Long(t)
	brokers := brokerAddresses(servers.Kafka(t))
	brokersuite.RunChecks(t, shortLock, func(t *testing.T, lock time.Duration) *brokertest.Fixture {
		return newShareGroup(t, brokers, 1, lock).shareFixture()
	})
}

func TestShareOutage(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartKafka(t, servers.Options{})
	brokertest.RunOutage(t, func(t *testing.T) *brokertest.Fixture {
		f := newShareGroup(t, brokerAddresses(server.URL()), 1, shortLock).shareFixture()
		f.Stop, f.Start = server.Kill, server.Restart
		return f
	})
}

// TestShareTwoSourcesOfOnePartition has two sources receive from one partition. Both must
// get messages, and none may be delivered twice.
func TestShareTwoSourcesOfOnePartition(t *testing.T) {
	t.Parallel()
	s := newShareGroup(t, brokerAddresses(servers.Kafka(t)), 1, servers.LongLease)
	a, b := s.shareSource(t), s.shareSource(t)
	s.publish(t, s.numbered(0, 40, 3)...)
	seen := map[string]bool{}
	for range 10 {
		for _, source := range []broker.Source{a, b} {
			ds := brokersuite.Receive(t, source, 2)
			for _, d := range ds {
				if seen[brokersuite.ID(t, d)] {
					t.Errorf("%s was delivered twice", brokersuite.ID(t, d))
				}
				seen[brokersuite.ID(t, d)] = true
			}
			brokersuite.Ack(t, ds...)
		}
	}
	if len(seen) != 40 {
		t.Errorf("received %d of 40 messages", len(seen))
	}
	expectNone(t, a, s.lock+s.lock/2)
}

// TestShareNothingInHandIsAccepted keeps one message unsettled while others are received
// and accepted. That message must be delivered again, with its count, however it is given
// back, and no more once it is accepted.
func TestShareNothingInHandIsAccepted(t *testing.T) {
	t.Parallel()
	s := newShareGroup(t, brokerAddresses(servers.Kafka(t)), 1, longLock)
	source := s.shareSource(t)
	s.publish(t, s.numbered(0, 1, 1)...)
	held := brokersuite.Receive(t, source, 1)[0]
	stop := s.keepExtending(t, held)
	s.publish(t, s.numbered(1, 20, 3)...)
	for range 20 {
		brokersuite.Ack(t, brokersuite.Receive(t, source, 1)...)
	}
	expectNone(t, source, time.Second)
	stop()
	give := []struct {
		how  string
		back func()
	}{
		{"Nack", func() {
			if err := held.Nack(t.Context(), time.Hour); err != nil {
				t.Fatal(err)
			}
		}},
		{"the lock's end", func() {
			select {
			case <-held.Lost():
			case <-time.After(waitTimeout):
				t.Fatal("the delivery is not lost after the lock's end")
			}
			if err := held.Ack(t.Context()); !errors.Is(err, broker.ErrLost) {
				t.Fatalf("Ack after the lock returned %v, want ErrLost", err)
			}
		}},
		{"Close", func() {
			brokersuite.CloseSource(t, source)
			source = s.shareSource(t)
		}},
	}
	for i, g := range give {
		g.back()
		held = brokersuite.Receive(t, source, 1)[0]
		if n, redelivered := held.Attempt(); brokersuite.ID(t, held) != "m-0" || n != i+2 || !redelivered {
			t.Fatalf("after %s, received %s as attempt %d (%v), want m-0 as attempt %d", g.how, brokersuite.ID(t, held), n, redelivered, i+2)
		}
	}
	brokersuite.Ack(t, held)
	expectNone(t, source, s.lock+s.lock/2)
}

// TestTheTwinThatPollsOn uses the client library's own consumer. With each poll it accepts
// the messages that are not settled.
func TestTheTwinThatPollsOn(t *testing.T) {
	t.Parallel()
	s := newShareGroup(t, brokerAddresses(servers.Kafka(t)), 1, longLock)
	twin := s.client(t, kgo.ShareGroup(s.config.Group), kgo.ConsumeTopics(s.topic), kgo.ShareMaxRecords(1), kgo.ShareMaxRecordsStrict())
	s.publish(t, s.numbered(0, 2, 1)...)
	held := poll(t, twin, 1)[0]
	poll(t, twin, 1)[0].Ack(kgo.AckAccept)
	if err := twin.FlushAcks(t.Context()); err != nil {
		t.Fatal(err)
	}
	twin.Close()
	source := s.shareSource(t)
	ctx, cancel := deadline(t, time.Now().Add(s.lock+s.lock/2))
	defer cancel()
	if ds, err := source.Receive(ctx, 1); len(ds) > 0 || ctx.Err() == nil {
		t.Errorf("the faulty consumer did not lose the message: offset %d was delivered again (%d, %v)", held.Offset, len(ds), err)
	}
}

// TestShareALateAckSettlesNothing blocks the network of A while it has a message, until its
// lock ends and B gets the message. Then A acknowledges it.
func TestShareALateAckSettlesNothing(t *testing.T) {
	t.Parallel()
	s := newShareGroup(t, brokerAddresses(servers.Kafka(t)), 1, longLock)
	network := newNetwork()
	c := s.shareConfig()
	c.Options = []kgo.Opt{network.option()}
	a, err := kafkabroker.NewShareSource(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { brokersuite.CloseSource(t, a) })
	b := s.shareSource(t)
	s.publish(t, s.numbered(0, 1, 1)...)
	late := brokersuite.Receive(t, a, 1)[0]
	network.freeze()
	answer := make(chan error, 1)
	go func() { answer <- late.Ack(context.WithoutCancel(t.Context())) }()
	second := brokersuite.Receive(t, b, 1)[0]
	network.thaw()
	select {
	case err := <-answer:
		if !errors.Is(err, broker.ErrLost) {
			t.Errorf("A's late Ack returned %v, want ErrLost", err)
		}
	case <-time.After(waitTimeout):
		t.Fatal(testrun.TimeLimit + "A's late Ack does not return")
	}
	if err := second.Nack(t.Context(), 0); err != nil {
		t.Fatalf("B can't settle any more: %v", err)
	}
	third := brokersuite.Receive(t, b, 1)[0]
	if n, _ := third.Attempt(); n != 3 {
		t.Errorf("the third delivery is attempt %d", n)
	}
	brokersuite.Ack(t, third)
	expectNone(t, b, s.lock+s.lock/2)
}

// TestShareOneLateAckRefusesNoOther acknowledges many messages together, of which some have
// lost their locks. The others must be accepted.
func TestShareOneLateAckRefusesNoOther(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := newShareGroup(t, brokerAddresses(servers.Kafka(t)), 1, longLock)
	source := s.shareSource(t)
	s.publish(t, s.numbered(0, 60, 1)...)
	ds := brokersuite.Receive(t, source, 60)
	half := make(chan struct{})
	time.AfterFunc(s.lock/2, func() { close(half) })
	<-half
	for _, d := range ds[:30] { // these keep their locks
		if err := d.Extend(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case <-ds[59].Lost():
	case <-time.After(waitTimeout):
		t.Fatal("the delivery that was not extended is not lost")
	}
	done := s.ackAll(t, ds)
	if done == 0 {
		t.Error("no message that was extended was accepted")
	}
	for done < 60 {
		n := s.ackAll(t, brokersuite.Receive(t, source, 60-done))
		done += n
	}
	expectNone(t, source, s.lock+s.lock/2)
}

// ackAll acknowledges all deliveries at once, and returns how many were accepted.
func (s *subscription) ackAll(t testing.TB, ds []broker.Delivery) int {
	t.Helper()
	var group sync.WaitGroup
	var done atomic.Int32
	for _, d := range ds {
		group.Go(func() {
			switch err := d.Ack(t.Context()); {
			case err == nil:
				done.Add(1)
			case !errors.Is(err, broker.ErrLost):
				t.Error(err)
			}
		})
	}
	group.Wait()
	return int(done.Load())
}

// keepExtending extends a delivery until stop is called.
func (s *subscription) keepExtending(t testing.TB, d broker.Delivery) (stop func()) {
	t.Helper()
	ended := make(chan struct{})
	var extending sync.WaitGroup
	extending.Go(func() {
		tick := time.NewTicker(s.lock / 6)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				if err := d.Extend(t.Context()); err != nil {
					t.Errorf("Extend: %v", err)
					return
				}
			case <-ended:
				return
			}
		}
	})
	return func() { close(ended); extending.Wait() }
}

// TestShareIdleMemberLeaves has two members with one partition each. One of them stops
// receiving, and the other one must then get all messages.
func TestShareIdleMemberLeaves(t *testing.T) {
	t.Parallel()
	s := newShareGroup(t, brokerAddresses(servers.Kafka(t)), 2, shortLock)
	idle, busy := s.shareSource(t), s.shareSource(t)
	s.publish(t, s.numbered(0, 1, 1)...)
	held := brokersuite.Receive(t, idle, 1)[0]
	stop := s.keepExtending(t, held)
	s.publish(t, s.numbered(1, 40, 20)...)
	for range 40 {
		brokersuite.Ack(t, brokersuite.Receive(t, busy, 1)...)
	}
	stop()
	brokersuite.Ack(t, held)
	s.publish(t, s.numbered(41, 40, 20)...)
	for n := 0; n < 40; { // the idle member joins again
		for _, source := range []broker.Source{idle, busy} {
			ctx, cancel := deadline(t, time.Now().Add(500*time.Millisecond))
			ds, err := source.Receive(ctx, 10)
			cancel()
			if err != nil && !errors.Is(err, context.DeadlineExceeded) {
				t.Fatal(err)
			}
			brokersuite.Ack(t, ds...)
			n += len(ds)
		}
	}
}

// TestShareGroupSettings expects an error if the group has other settings than the config.
func TestShareGroupSettings(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	s.lock = shortLock
	_, err := kafkabroker.NewShareSource(t.Context(), s.shareConfig())
	for _, setting := range []string{"share.auto.offset.reset", "share.isolation.level", "share.record.lock.duration.ms"} {
		if err == nil || !strings.Contains(err.Error(), setting) {
			t.Errorf("a new group: %v; want %s in it", err, setting)
		}
	}
	url := "kafka://" + strings.Join(s.config.Brokers, ",") + "/" + s.topic + "/" + s.config.Group + "?protocol=share"
	source, err := kafkabroker.OpenSource(t.Context(), url+"&ensure=true&lock=2s&deliveries=10")
	if err != nil {
		t.Fatal(err)
	}
	caps := source.Capabilities()
	if risks, err := source.(broker.Examined).Risks(t.Context()); err != nil || len(risks) != 1 || !strings.Contains(risks[0].Text, "after 10 deliveries") {
		t.Errorf("Risks returned %q, %v; want the delivery limit", risks, err)
	}
	brokersuite.CloseSource(t, source)
	if caps.MaxAttempts != 10 || caps.Lease != shortLock || !caps.Extendable || caps.NackDelay || caps.KeyAffinity || caps.Order != broker.Unordered {
		t.Errorf("the capabilities are %+v", caps)
	}
	if _, err := kafkabroker.OpenSource(t.Context(), url+"&lock=3s"); err == nil || !strings.Contains(err.Error(), "2000") {
		t.Errorf("another lock: %v; want 2000 in it", err)
	}
}
