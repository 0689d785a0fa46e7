package kafkabroker

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

const dialTimeout = 5 * time.Second

// connect returns a client of the client library. It connects when it is used.
func connect(brokers []string, options []kgo.Opt) (*kgo.Client, error) {
	defaults := []kgo.Opt{
		kgo.SeedBrokers(brokers...),
		kgo.ClientID("yekbar"),
		kgo.DialTimeout(dialTimeout),
		kgo.MetadataMinAge(500 * time.Millisecond),
		kgo.DisableClientMetrics(),
		kgo.MaxDecompressBatchBytes(maxBatchBytes),
		// A broker that is restarting closes new connections at once.
		kgo.AlwaysRetryEOF(),
		// The library's own pauses grow to 5 s, and several follow each other after an outage.
		kgo.RetryBackoffFn(yekbar.Backoff{Min: 250 * time.Millisecond, Max: maxBackoff}.Pause),
	}

	// The library refuses a dialer beside kgo.DialTLSConfig. A dialer of the user replaces this one.
	var client *kgo.Client
	made := make(chan struct{})
	defer close(made)
	plain := kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) {
		<-made
		timeout, _ := client.OptValue(kgo.DialTimeout).(time.Duration)
		return dial(ctx, address, nil, timeout)
	})
	if kgo.ValidateOpts(slices.Concat(defaults, []kgo.Opt{plain}, options)...) == nil {
		defaults = append(defaults, plain)
	}

	client, err := kgo.NewClient(append(defaults, options...)...)
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/kafkabroker: %w", err)
	}
	return client, nil
}

// dialTLS is like kgo.DialTLSConfig, but connects with dial.
func dialTLS(config *tls.Config) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) {
		return dial(ctx, address, config, dialTimeout)
	})
}

// dial returns a connection on which bytes that move are a sign of life. The client library has one
// timeout for a whole request, and one for its answer. If config is nil, there is no TLS.
func dial(ctx context.Context, address string, config *tls.Config, timeout time.Duration) (net.Conn, error) {
	dialer := net.Dialer{Timeout: timeout}
	socket, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}

	conn := adapter.NewConn(socket)
	if config == nil {
		return conn, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return conn.StartTLS(ctx, config, address)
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
