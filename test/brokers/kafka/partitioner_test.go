package kafka_test

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// publisherByURL opens a publisher for the topic, with the options of a URL.
func (s *subscription) publisherByURL(t *testing.T, options string) *kafkabroker.Publisher {
	t.Helper()
	p, err := kafkabroker.OpenPublisher(t.Context(), "kafka://"+s.config.Brokers[0]+"/"+s.topic+"?timeout=30s"+options)
	succeed(t, err)
	t.Cleanup(func() { _ = p.Close(t.Context()) })
	return p
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// partitionsOfKeys reads n records, and fails if a key is in two partitions.
func (s *subscription) partitionsOfKeys(t *testing.T, n int) map[string]int32 {
	t.Helper()
	ctx, cancel := deadline(t, time.Now().Add(waitTimeout))
	defer cancel()

	client := s.client(t, kgo.ConsumeTopics(s.topic))
	partitions := map[string]int32{}
	for n > 0 {
		fetches := client.PollFetches(ctx)
		succeed(t, fetches.Err())
		for _, r := range fetches.Records() {
			if before, seen := partitions[string(r.Key)]; seen && before != r.Partition {
				t.Fatalf("the key %q is in the partitions %d and %d", r.Key, before, r.Partition)
			}
			partitions[string(r.Key)] = r.Partition
			n--
		}
	}
	return partitions
}

// Released publishers have left the choice to the client library.
func TestKeysStayInTheirPartitions(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Partitions: 7})
	want := map[string]int32{"k-0": 3, "k-1": 2, "k-2": 0, "k-3": 4, "k-4": 6, "k-5": 2, "k-6": 5, "k-7": 0}

	client := s.client(t)
	for key := range want {
		succeed(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: s.topic, Key: []byte(key)}).FirstErr())
	}
	s.publish(t, s.numbered(0, 8, 8)...)
	succeed(t, s.publisherByURL(t, "").Publish(t.Context(), s.numbered(8, 8, 8)))

	if got := s.partitionsOfKeys(t, 16+len(want)); !maps.Equal(got, want) {
		t.Errorf("the partitions are %#v, want %#v", got, want)
	}
}

func TestPartitionerInOptionsWins(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Partitions: 3})
	toLast := kgo.StickyKeyPartitioner(func(_ []byte, n int) int { return n - 1 })
	p, err := kafkabroker.NewPublisher(t.Context(), kafkabroker.PublisherConfig{
		Brokers: s.config.Brokers, Topics: s.config.Topics, Timeout: waitTimeout, Options: []kgo.Opt{kgo.RecordPartitioner(toLast)},
	})
	succeed(t, err)
	defer func() { _ = p.Close(t.Context()) }()

	succeed(t, p.Publish(t.Context(), s.numbered(0, 100, 50)))
	for key, partition := range s.partitionsOfKeys(t, 100) {
		if partition != 2 {
			t.Errorf("%s is in partition %d", key, partition)
		}
	}
	if got := p.Placements(t.Context())[0]; !errors.Is(got.Err, errors.ErrUnsupported) {
		t.Errorf("the keys were compared with a partitioner that is not in use: %+v", got)
	}
}

func TestNoKeyMovesUnlessAPartitionerIsChosen(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Partitions: 3})
	succeed(t, s.publisherByURL(t, "&partitioner=sarama").Publish(t.Context(), s.numbered(0, 100, 100)))
	later := s.numbered(100, 100, 100)

	err := s.publisherByURL(t, "").Publish(t.Context(), later)
	if !errors.Is(err, broker.ErrOutage) || !strings.Contains(fmt.Sprint(err), "set partitioner=sarama") {
		t.Fatalf("without a partitioner: error %v, want an outage that names the option", err)
	}

	succeed(t, s.publisherByURL(t, "&partitioner=sarama").Publish(t.Context(), later))
	if got := len(s.partitionsOfKeys(t, 200)); got != 100 {
		t.Errorf("the topic has %d keys, want 100", got)
	}
}

// The relay's backlog is longer than the end of the topic that it reads.
func TestRelayWarnsOfAWronglyChosenPartitioner(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Partitions: 3})
	succeed(t, s.publisherByURL(t, "&partitioner=sarama").Publish(t.Context(), s.numbered(0, 100, 100)))

	relay := brokersuite.StartRelay(t, s.publisherByURL(t, "&partitioner=java"))
	relay.Add(t, s.numbered(100, 1500, 1500)...)
	await.True(t, 2*waitTimeout, "the warning", func() bool { return relay.Log.Has("set partitioner=sarama") })
	succeed(t, relay.Err())
}

// One topic has transactions, records without keys, compaction and added partitions.
func TestUsualTopicShowsNoOtherPartitioner(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Partitions: 3, Settings: map[string]string{"segment.ms": "100"}})
	p := s.publisherByURL(t, "")
	check := func(state string, allInPlace bool) {
		t.Helper()
		var got kafkabroker.Placement
		await.Success(t, func() error { // a new partition may have no leader yet
			got = p.Placements(t.Context())[0]
			return got.Err
		})
		if got.Warning.Text != "" || allInPlace && (got.Keys != 100 || got.Misplaced > 0) {
			t.Errorf("%s: %+v", state, got)
		}
	}
	check("empty", false)

	client := s.client(t, kgo.TransactionalID(s.topic))
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		records := []*kgo.Record{{Topic: s.topic}, {Topic: s.topic, Key: []byte{}}}
		for _, m := range s.numbered(0, 100, 100) {
			records = append(records, &kgo.Record{Topic: s.topic, Key: []byte(m.OrderingKey), Value: m.Payload})
		}
		succeed(t, client.BeginTransaction())
		succeed(t, client.ProduceSync(t.Context(), records...).FirstErr())
		succeed(t, client.EndTransaction(t.Context(), end))
	}
	check("transactions", true)

	s.alterTopic(t, "cleanup.policy", "compact")
	await.True(t, 2*waitTimeout, "the compaction", func() bool {
		succeed(t, p.Publish(t.Context(), s.numbered(0, 100, 100)))
		reader := s.client(t, kgo.ConsumeTopics(s.topic))
		defer reader.Close()
		first := reader.PollRecords(t.Context(), 1).Records()
		return len(first) > 0 && first[0].Offset > 0
	})
	check("compacted", true)

	s.growTo(t, 5)
	check("added partitions", false)
	s.publish(t, s.numbered(0, 200, 100)...)
	check("added partitions in use", false)
}
