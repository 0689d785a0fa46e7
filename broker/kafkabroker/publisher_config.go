package kafkabroker

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const defaultTimeout = 10 * time.Second

// PublisherConfig configures a Publisher. Brokers is required.
type PublisherConfig struct {
	// Brokers are one or more brokers of the cluster, as host:port.
	Brokers []string
	// Topics are the topics for which MaxSize returns the limit; default none: then it
	// returns the brokers' limit. You can publish to any topic.
	Topics []string
	// Timeout is how long a message may take until it is confirmed; default 10 s. After
	// that it has failed, but may have been stored.
	Timeout time.Duration
	// Compression is how batches are compressed: "snappy" (default), "none", "gzip", "lz4"
	// or "zstd".
	Compression string
	// Partitioner gives each ordering key its partition; default Java. Choose that of the
	// topic's other producers, or of the producer that this one replaces. A
	// kgo.RecordPartitioner in Options wins over it.
	//
	// If it is empty, the publisher reads a topic's last records before it sends the first key
	// there. If these clearly follow another of the known partitioners, the topic's messages fail
	// with broker.ErrOutage, so that a relay keeps them.
	Partitioner Partitioner
	// Options are passed to the client library: TLS, SASL, a dialer.
	Options []kgo.Opt
}

var compressions = map[string]kgo.CompressionCodec{
	"": kgo.SnappyCompression(), "snappy": kgo.SnappyCompression(), "none": kgo.NoCompression(),
	"gzip": kgo.GzipCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// Validate returns all problems of the configuration, joined. It does not connect.
func (c PublisherConfig) Validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("yekbar/broker/kafkabroker: PublisherConfig."+format, args...))
	}
	if len(c.Brokers) == 0 {
		bad("Brokers is empty: name at least one as host:port")
	}
	if c.Timeout < 0 || (c.Timeout > 0 && c.Timeout < time.Second) {
		bad("Timeout is %v: use at least 1 s, or 0 for %v", c.Timeout, defaultTimeout)
	}
	if _, ok := compressions[c.Compression]; !ok {
		bad("Compression is %q: use snappy, none, gzip, lz4 or zstd", c.Compression)
	}
	if c.Partitioner != "" && !slices.Contains(partitioners, c.Partitioner) {
		bad("Partitioner is %q: use one of %q", c.Partitioner, partitioners)
	}
	return errors.Join(errs...)
}
