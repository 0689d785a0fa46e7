package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// These limit how much of a topic a sample reads.
const (
	samplePartitions = 16
	sampleOffsets    = 300 // the last ones of each partition
	sampleFetches    = 4   // for each partition
	sampleFetchBytes = 256 << 10
)

// A keySample has the recent keys of a topic.
type keySample struct {
	partitions int // of the topic
	keys       []sampledKey
}

// A sampledKey is a key in one partition. A key that is in two partitions has two of them.
type sampledKey struct {
	key       []byte
	partition int
	records   int
	last      time.Time // of the newest record
}

// readKeySample reads the last keys that a topic has got before a time; the zero time means
// now. It joins no group, and commits nothing.
func readKeySample(ctx context.Context, client *kgo.Client, name string, before time.Time) (keySample, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	admin := kadm.NewClient(client)
	topics, err := readableTopics(ctx, admin, name)
	if err != nil {
		return keySample{}, err
	}
	topic := topics[name]

	starts, startsErr := admin.ListStartOffsets(ctx, name)
	var ends kadm.ListedOffsets
	if before.IsZero() {
		ends, err = admin.ListEndOffsets(ctx, name)
	} else {
		ends, err = admin.ListOffsetsAfterMilli(ctx, before.UnixMilli(), name)
	}
	if err := cmp.Or(startsErr, err, starts.Error(), ends.Error()); err != nil {
		return keySample{}, err
	}

	// The highest partitions come first. If some were added, these have only newer records.
	sample := keySample{partitions: len(topic.Partitions)}
	read := 0
	for _, p := range slices.Backward(topic.Partitions.Sorted()) {
		to := ends[name][p.Partition].Offset
		from := max(starts[name][p.Partition].Offset, to-sampleOffsets)
		if from >= to || read == samplePartitions {
			continue
		}

		keys, err := readKeys(ctx, client, topic.ID, p, from, to)
		if err != nil {
			return keySample{}, err
		}
		sample.keys = append(sample.keys, keys...)
		read++
	}
	return sample, nil
}

// readKeys returns the different keys of a partition, from one offset to before another.
func readKeys(ctx context.Context, client *kgo.Client, id kadm.TopicID, p kadm.PartitionDetail, from, to int64) ([]sampledKey, error) {
	var keys []sampledKey
	indexOf := map[string]int{}

	for fetches := 0; fetches < sampleFetches && from < to; fetches++ {
		records, next, err := fetchOnce(ctx, client, id, p, from)
		if err != nil {
			return nil, err
		}
		from = next

		for _, r := range records {
			// Some clients hash an empty key, and others take it for none.
			if len(r.Key) == 0 || r.Offset >= to {
				continue
			}
			i, seen := indexOf[string(r.Key)]
			if !seen {
				i = len(keys)
				indexOf[string(r.Key)] = i
				keys = append(keys, sampledKey{key: slices.Clone(r.Key), partition: int(p.Partition)})
			}
			keys[i].records++
			keys[i].last = r.Timestamp
		}
	}
	return keys, nil
}

// fetchOnce returns records from an offset on, and the offset after them. Unlike a consumer, it
// never waits for offsets that compaction has removed. It leaves out the markers of transactions,
// whose keys no partitioner has placed. Aborted records stay: they show the partitioner too.
func fetchOnce(ctx context.Context, client *kgo.Client, id kadm.TopicID, p kadm.PartitionDetail, offset int64) ([]*kgo.Record, int64, error) {
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition = p.Partition
	partition.FetchOffset = offset
	partition.PartitionMaxBytes = sampleFetchBytes

	request := kmsg.NewPtrFetchRequest()
	request.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	answer, err := request.RequestWith(ctx, client.Broker(int(p.Leader)))
	if err == nil {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	if err != nil {
		return nil, 0, err
	}
	if len(answer.Topics) != 1 || len(answer.Topics[0].Partitions) != 1 {
		return nil, 0, fmt.Errorf("partition %d: %w", p.Partition, errNoAnswer)
	}

	options := kgo.ProcessFetchPartitionOpts{Offset: offset, Topic: p.Topic, Partition: p.Partition}
	fetched, next := kgo.ProcessFetchPartition(options, &answer.Topics[0].Partitions[0], newFetchSizer(decompressorOf(client)), nil)

	// A sample can do without a batch that is too large.
	if tooLarge := (*kgo.ErrDecompressTooLarge)(nil); errors.As(fetched.Err, &tooLarge) {
		return fetched.Records, tooLarge.NextOffset, nil
	}
	if errors.Is(fetched.Err, errNoRoom) {
		return fetched.Records, next, nil
	}
	return fetched.Records, next, fetched.Err
}
