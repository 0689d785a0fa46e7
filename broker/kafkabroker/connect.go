package kafkabroker

import (
	"context"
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

// abortGrace is how long a request may still take after the caller's context has ended.
const abortGrace = 2 * time.Second

// abortAfter calls abort when abortGrace has passed after the end of ctx, unless stop was called
// before. It is for calls of the client library that wait for a silent broker, even after their
// context ends. If abort is running, stop waits for it.
func abortAfter(ctx context.Context, abort func()) (stop func()) {
	stopped := make(chan struct{})
	ended := make(chan struct{})
	stopWatching := context.AfterFunc(ctx, func() {
		defer close(ended)
		select {
		case <-stopped:
		case <-time.After(abortGrace):
			abort()
		}
	})

	return func() {
		close(stopped)
		if hasStarted := !stopWatching(); hasStarted {
			<-ended
		}
	}
}
