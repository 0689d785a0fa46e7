package kafkabroker

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker/kafkabroker/internal/turns"
)

// errNoRoom refuses to decompress a batch. The client library keeps the partition's records
// before that batch, returns them with the error, and fetches the rest again after a pause.
var errNoRoom = errors.New("the fetch has used up its memory")

// errRefusalDelayed stands for kgo.ErrMaxDecompress while earlier messages may be unfinished. The
// client library treats it like errNoRoom.
var errRefusalDelayed = errors.New("a batch is too large")

// A fetchSizer limits the memory of the fetches that the client library holds. The library
// decompresses a whole fetch as soon as it arrives.
type fetchSizer struct {
	meter   *turns.Meter
	ceiling turns.Limits // as configured

	// decompressing lets one batch pass at a time, because its size is known only afterwards.
	decompressing sync.Mutex
	decompressor  kgo.Decompressor

	delaysRefusal atomic.Bool // see Source.noteLargeBatch
}

var _ kgo.HookFetchBatchRead = (*fetchSizer)(nil)

func newFetchSizer(d kgo.Decompressor) *fetchSizer {
	return &fetchSizer{meter: turns.NewMeter(&processBudget), decompressor: d}
}

// start takes the limits of a new client as the ceiling, and makes its first fetches small.
func (z *fetchSizer) start(client *kgo.Client) {
	total, _ := client.OptValue(kgo.FetchMaxBytes).(int32)
	partition, _ := client.OptValue(kgo.FetchMaxPartitionBytes).(int32)
	z.ceiling = turns.Limits{Total: int(total), Partition: int(partition)}
	z.set(client, turns.FirstLimits())
}

// adjust fits the next fetches to the batches that have arrived.
func (z *fetchSizer) adjust(client *kgo.Client) {
	if limits, ok := z.meter.Limits(); ok {
		z.set(client, limits)
	}
}

func (z *fetchSizer) set(client *kgo.Client, l turns.Limits) {
	total := min(l.Total, z.ceiling.Total)
	client.UpdateFetchMaxBytes(int32(total), int32(min(l.Partition, z.ceiling.Partition, total)))
}

// Decompress is called by the client library for each compressed batch.
func (z *fetchSizer) Decompress(batch []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	z.decompressing.Lock()
	defer z.decompressing.Unlock()
	if !z.meter.Admit() {
		return nil, errNoRoom
	}

	records, err := z.decompressor.Decompress(batch, codec)
	z.meter.Decompressed(len(records))
	if errors.Is(err, kgo.ErrMaxDecompress) && z.delaysRefusal.Load() {
		return nil, errRefusalDelayed
	}
	return records, err
}

// OnFetchBatchRead is called by the client library after each batch, also a refused one.
func (z *fetchSizer) OnFetchBatchRead(from kgo.BrokerMetadata, topic string, partition int32, m kgo.FetchBatchMetrics) {
	if m.NumRecords == 0 {
		return
	}
	z.meter.Read(turns.Batch{
		Broker:       from.NodeID,
		Partition:    turns.Partition{Topic: topic, Number: partition},
		Records:      m.NumRecords,
		Compressed:   m.CompressedBytes,
		Decompressed: m.UncompressedBytes,
	})
}
