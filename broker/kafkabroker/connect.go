package kafkabroker

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
)

// connect returns a client of the client library. It connects when it is used.
func connect(brokers []string, options []kgo.Opt) (*kgo.Client, error) {
	defaults := []kgo.Opt{
		kgo.SeedBrokers(brokers...),
		kgo.ClientID("yekbar"),
		kgo.DialTimeout(5 * time.Second),
		kgo.MetadataMinAge(500 * time.Millisecond),
		kgo.DisableClientMetrics(),
		// A broker that is restarting closes new connections at once.
		kgo.AlwaysRetryEOF(),
		// The library's own pauses grow to 5 s, and several follow each other after an outage.
		kgo.RetryBackoffFn(yekbar.Backoff{Min: 250 * time.Millisecond, Max: maxBackoff}.Pause),
	}
	client, err := kgo.NewClient(append(defaults, options...)...)
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/kafkabroker: %w", err)
	}
	return client, nil
}
