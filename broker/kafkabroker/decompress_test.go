package kafkabroker

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"runtime"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// decompressorWith returns the decompressor of a source with these options.
func decompressorWith(t *testing.T, options ...kgo.Opt) kgo.Decompressor {
	client, err := connect([]string{"127.0.0.1:1"}, options) // it never connects
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return decompressorOf(client)
}

// repeated returns a record n times, as a batch has it before compression.
func repeated(r kmsg.Record, n int) []byte {
	body := r.AppendTo(nil)[1:] // without its length
	return bytes.Repeat(append(binary.AppendVarint(nil, int64(len(body))), body...), n)
}

func compressed(t *testing.T, with kgo.CompressionCodec, records []byte) ([]byte, kgo.CompressionCodecType) {
	compressor, err := kgo.DefaultCompressor(with)
	if err != nil {
		t.Fatal(err)
	}
	return compressor.Compress(new(bytes.Buffer), records)
}

// It is not parallel, because it counts the allocations of the process.
func TestABatchThatInflatesIsRefusedBeforeItsMemoryIsTaken(t *testing.T) {
	// The sum includes the smaller buffers from which the last one has grown. With the race
	// detector, a bytes.Buffer allocates each of them twice.
	mostMiB := uint64(200)
	if testrun.Race() {
		mostMiB *= 2
	}

	zeros := make([]byte, 256<<20)
	for _, with := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.ZstdCompression(), kgo.Lz4Compression(), kgo.SnappyCompression()} {
		batch, codec := compressed(t, with, zeros)
		d := decompressorWith(t)

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := d.Decompress(batch, codec)
		runtime.ReadMemStats(&after)

		if taken := (after.TotalAlloc - before.TotalAlloc) >> 20; !errors.Is(err, kgo.ErrMaxDecompress) || taken > mostMiB {
			t.Errorf("codec %d: got %v after %d MiB, want a refusal", codec, err, taken)
		}
	}
}

func TestTheLimitsOfABatch(t *testing.T) {
	t.Parallel()
	raised := []kgo.Opt{kgo.MaxDecompressBatchBytes(64 << 20)}
	for name, c := range map[string]struct {
		record  kmsg.Record
		n       int
		options []kgo.Opt
		refused bool
	}{
		"31 MiB":                     {record: kmsg.Record{Value: make([]byte, 1<<20)}, n: 31},
		"33 MiB":                     {record: kmsg.Record{Value: make([]byte, 1<<20)}, n: 33, refused: true},
		"33 MiB with a raised limit": {record: kmsg.Record{Value: make([]byte, 1<<20)}, n: 33, options: raised},
		"1 MiB of empty records":     {n: 1 << 20 / 7},
		"too many records":           {n: 1<<18 + 1, refused: true},
		"too many headers":           {record: kmsg.Record{Headers: make([]kmsg.Header, 1024)}, n: 1025, refused: true},
	} {
		want := repeated(c.record, c.n)
		got, err := decompressorWith(t, c.options...).Decompress(compressed(t, kgo.SnappyCompression(), want))
		if c.refused != errors.Is(err, kgo.ErrMaxDecompress) || (!c.refused && !bytes.Equal(got, want)) {
			t.Errorf("%s: got %d bytes and %v", name, len(got), err)
		}
	}
}

func TestAWideWindowOfZstdIsNoLargeBatch(t *testing.T) {
	t.Parallel()
	for megabytes, refused := range map[int]bool{2: false, 33: true} {
		var batch bytes.Buffer
		w, err := zstd.NewWriter(&batch, zstd.WithEncoderConcurrency(1))
		if err != nil {
			t.Fatal(err)
		}
		want := repeated(kmsg.Record{Value: make([]byte, 1<<20)}, megabytes)
		if _, err := w.Write(want); err != nil || w.Close() != nil {
			t.Fatal(err)
		}
		const windowDescriptor = 5
		batch.Bytes()[windowDescriptor] = (27 - 10) << 3 // 128 MiB, as at level 22

		got, err := decompressorWith(t).Decompress(batch.Bytes(), kgo.CodecZstd)
		if refused != errors.Is(err, kgo.ErrMaxDecompress) || (!refused && !bytes.Equal(got, want)) {
			t.Errorf("%d MiB: got %d bytes and %v", megabytes, len(got), err)
		}
	}
}

// batchAt returns a batch with one record, as a broker sends it.
func batchAt(t *testing.T, offset int64, valueSize int) []byte {
	records, codec := compressed(t, kgo.SnappyCompression(), repeated(kmsg.Record{Value: make([]byte, valueSize)}, 1))
	batch := kmsg.RecordBatch{FirstOffset: offset, Length: int32(49 + len(records)), Magic: 2, Attributes: int16(codec), NumRecords: 1, Records: records}

	const afterCRC = 21
	batch.CRC = int32(crc32.Checksum(batch.AppendTo(nil)[afterCRC:], crc32.MakeTable(crc32.Castagnoli)))
	return batch.AppendTo(nil)
}

// A gap is acknowledged, so the message would be lost.
func TestAShareGroupTakesNoRefusedBatchForAGap(t *testing.T) {
	t.Parallel()
	p := &kmsg.ShareFetchResponseTopicPartition{Records: append(batchAt(t, 5, 10), batchAt(t, 6, 2000)...)}

	records, err := decodeShared("orders", p, decompressorWith(t, kgo.MaxDecompressBatchBytes(1000)))
	if len(records) != 1 || meaningsOf(err).receive != permanent {
		t.Errorf("got %d records and %v, want one and a refusal", len(records), err)
	}
}
