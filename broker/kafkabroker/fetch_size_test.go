package kafkabroker

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// inflating decompresses each batch to the same bytes.
type inflating []byte

func (b inflating) Decompress([]byte, kgo.CompressionCodecType) ([]byte, error) { return b, nil }

// The client library doesn't promise what we rely on: that it never skips a refused batch.
func TestRefusedBatchesAreFetchedAgain(t *testing.T) {
	t.Parallel()
	body := (&kmsg.Record{Value: bytes.Repeat([]byte{'x'}, 1<<20)}).AppendTo(nil)[1:] // without its length
	sizer := newFetchSizer(inflating(append(binary.AppendVarint(nil, int64(len(body))), body...)))
	var fetch kmsg.FetchResponseTopicPartition
	for offset := range int64(100) {
		batch := kmsg.RecordBatch{FirstOffset: offset, Length: 50, Magic: 2, Attributes: int16(kgo.CodecZstd), NumRecords: 1, Records: []byte{0}}
		fetch.RecordBatches = batch.AppendTo(fetch.RecordBatches)
	}
	readFrom := func(offset int64) (kgo.FetchPartition, int64) {
		return kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset, DisableCRCValidation: true}, &fetch, sizer, nil)
	}

	if f, next := readFrom(0); !errors.Is(f.Err, errNoRoom) || len(f.Records) != 16 || next != 16 {
		t.Errorf("got %d records, the offset %d and %v, want 16 of both and errNoRoom", len(f.Records), next, f.Err)
	}
	if f, next := readFrom(16); !errors.Is(f.Err, errNoRoom) || next != 16 {
		t.Errorf("without room, got the offset %d and %v, want 16 and errNoRoom", next, f.Err)
	}
	sizer.meter.Emptied()
	if f, next := readFrom(16); len(f.Records) != 16 || next != 32 {
		t.Errorf("after a poll, got the offset %d and %v, want 32", next, f.Err)
	}
}
