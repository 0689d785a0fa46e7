package kafkabroker

import (
	"hash/crc32"
	"hash/fnv"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Partitioner is the rule that gives a key its partition. Client libraries have different
// rules. All producers of a topic must use the same one: otherwise the messages of one key
// are in two partitions, and consumers can get them out of order.
type Partitioner string

// The values of Partitioner. Each is named after the client library that has introduced it.
const (
	// Java is murmur2, the default of Kafka's Java client and of franz-go. It is also
	// kafka-go's Murmur2Balancer, and librdkafka's murmur2_random.
	Java Partitioner = "java"
	// Sarama is FNV-1a as in sarama's default, NewHashPartitioner. It is also kafka-go's
	// Hash, and librdkafka's fnv1a_random.
	Sarama Partitioner = "sarama"
	// SaramaReference is FNV-1a as in sarama's NewReferenceHashPartitioner. It is also
	// kafka-go's ReferenceHash.
	SaramaReference Partitioner = "sarama-reference"
	// Librdkafka is CRC-32 as in librdkafka's default, consistent_random. It is also
	// kafka-go's CRC32Balancer, and sarama's NewConsistentCRCHashPartitioner.
	Librdkafka Partitioner = "librdkafka"
)

var partitioners = []Partitioner{Java, Sarama, SaramaReference, Librdkafka}

// forClient returns the partitioner for the client library. It differs from the library's
// default only in the hash, so records without a key are spread in the same way.
func (p Partitioner) forClient() kgo.Partitioner {
	const bytesPerPartition = 64 << 10 // of records without a key, before the next partition's turn
	return kgo.UniformBytesPartitioner(bytesPerPartition, true, true, p.hasher())
}

// hasher returns the function that gives a key its partition.
func (p Partitioner) hasher() kgo.PartitionerHasher {
	switch p {
	case Sarama:
		return kgo.SaramaCompatHasher(fnv1a)
	case SaramaReference:
		return kgo.KafkaHasher(fnv1a)
	case Librdkafka:
		// The library's hasher for this rule gives other results on 32-bit systems.
		return func(key []byte, partitions int) int {
			return int(crc32.ChecksumIEEE(key) % uint32(partitions))
		}
	default:
		return nil // means murmur2 to the client library
	}
}

func fnv1a(key []byte) uint32 {
	h := fnv.New32a()
	h.Write(key)
	return h.Sum32()
}

// partitionFunc returns a function that tells where the client library sends a key. It is not
// safe for concurrent use.
func (p Partitioner) partitionFunc() func(key []byte, partitions int) int {
	topic := kgo.StickyKeyPartitioner(p.hasher()).ForTopic("") // the library doesn't export murmur2
	record := new(kgo.Record)
	return func(key []byte, partitions int) int {
		record.Key = key
		return topic.Partition(record, partitions)
	}
}
