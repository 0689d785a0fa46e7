package kafkabroker

import (
	"bytes"
	"errors"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A producer's batch is always decompressed whole, and a few kilobytes can become gigabytes. So a
// batch has limits, which a container of 256 MiB survives. Producers with their usual settings
// send at most 1 MB.
const (
	// maxBatchBytes is the default of kgo.MaxDecompressBatchBytes.
	maxBatchBytes = 32 << 20

	// Even an empty record or header takes memory when it is decoded. So a batch may have one of
	// them for this many bytes of its limit.
	bytesPerRecord = 128
	bytesPerHeader = 32
)

// A batchLimit is a decompressor that refuses a batch with kgo.ErrMaxDecompress if it has too many
// bytes, records or headers.
type batchLimit struct {
	inner kgo.Decompressor // has the same limit of bytes, unless it is the user's own
	bytes int
}

// decompressorOf returns a decompressor that follows the options of a client.
func decompressorOf(client *kgo.Client) kgo.Decompressor {
	return batchLimit{
		inner: client.OptValue(kgo.WithDecompressor).(kgo.Decompressor),
		bytes: client.OptValue(kgo.MaxDecompressBatchBytes).(int),
	}
}

func (l batchLimit) Decompress(batch []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	records, err := l.inner.Decompress(batch, codec)
	if errors.Is(err, zstd.ErrWindowSizeExceeded) {
		records, err = l.decompressWideZstd(batch)
	}
	if err != nil {
		return nil, err
	}

	if l.hasTooManyParts(records) {
		return nil, kgo.ErrMaxDecompress
	}
	return records, nil
}

// wideZstd accepts any window, and writes no more than its destination has room for.
var wideZstd = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true))
})

// decompressWideZstd is for zstd's highest levels. They declare a window of up to 128 MiB even for
// a small batch, and the client library refuses a window above its limit.
func (l batchLimit) decompressWideZstd(batch []byte) ([]byte, error) {
	decoder, err := wideZstd()
	if err != nil {
		return nil, err
	}

	for room := min(1<<20, l.bytes); ; room = min(4*room, l.bytes) {
		records, err := decoder.DecodeAll(batch, make([]byte, 0, room))
		switch {
		case !errors.Is(err, zstd.ErrDecoderSizeExceeded):
			return bytes.Clone(records), err
		case room == l.bytes:
			return nil, kgo.ErrMaxDecompress
		}
	}
}

// hasTooManyParts counts the records and headers of a decompressed batch, without decoding them.
// Like the client library, it stops at the first record that is not well-formed.
func (l batchLimit) hasTooManyParts(batch []byte) bool {
	recordsLeft, headersLeft := l.bytes/bytesPerRecord, l.bytes/bytesPerHeader
	if len(batch) <= recordsLeft {
		return false
	}

	for rest := (kbin.Reader{Src: batch}); len(rest.Src) > 0; {
		record := kbin.Reader{Src: rest.VarintBytes()}
		record.Int8()        // attributes
		record.Varlong()     // time
		record.Varint()      // offset
		record.VarintBytes() // key
		record.VarintBytes() // value
		headers := record.VarintArrayLen()
		if !record.Ok() {
			return false
		}

		recordsLeft--
		headersLeft -= max(0, int(headers))
		if recordsLeft < 0 || headersLeft < 0 {
			return true
		}
	}
	return false
}
