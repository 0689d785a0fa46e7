package natsbroker

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"
)

// A snapshot is the state of the stream, and of the consumer a moment later.
type snapshot struct {
	stream   *jetstream.StreamInfo
	consumer *jetstream.ConsumerInfo
	// laterFirstSeq is set if the consumer is ahead of the stream's state, which is
	// older, and the stream also has messages that are not for this consumer. It is
	// the stream's first sequence, read again after the consumer's state.
	laterFirstSeq uint64
}

// streamUnknown reports whether the snapshot lacks the stream's state.
func (s snapshot) streamUnknown() bool { return s.stream.Created.IsZero() }

// firstSnapshot reads the snapshot with which a source begins. Unlike readSnapshot, it also works
// for a user without the right to read the stream's state.
func firstSnapshot(ctx context.Context, js jetstream.JetStream, c SourceConfig) (snapshot, error) {
	// The server doesn't answer such a user, so the wait must be short. But a cluster also drops a
	// question while it elects a leader, as it does for a new consumer. So one more is asked.
	var streamErr error
	for range 2 {
		asking, cancel := context.WithTimeout(ctx, streamsTimeout)
		now, err := readSnapshot(asking, js, c)
		unanswered := asking.Err() != nil && ctx.Err() == nil
		cancel()
		if !unanswered {
			return now, err
		}
		streamErr = err
	}

	// The source must know its subjects. A consumer without a filter has those of the stream.
	now, err := readConsumer(ctx, js, c, new(jetstream.StreamInfo))
	if err != nil || filtersOf(now.consumer.Config)[0] == ">" {
		return snapshot{}, errors.Join(err, streamErr)
	}

	c.Logger.Warn("the stream's state can't be read, perhaps because the user lacks a right: lost messages will not be reported",
		"stream", c.Stream, "consumer", c.Durable, "right", "$JS.API.STREAM.INFO."+c.Stream)
	return now, nil
}

// readSnapshot asks the server for the state of the stream and the consumer.
func readSnapshot(ctx context.Context, js jetstream.JetStream, c SourceConfig) (snapshot, error) {
	stream, err := js.Stream(ctx, c.Stream)
	if err != nil {
		return snapshot{}, problem(js, err, "stream %q", c.Stream)
	}
	return readConsumer(ctx, js, c, stream.CachedInfo())
}

func readConsumer(ctx context.Context, js jetstream.JetStream, c SourceConfig, stream *jetstream.StreamInfo) (snapshot, error) {
	consumer, err := js.Consumer(ctx, c.Stream, c.Durable)
	if err != nil {
		return snapshot{}, problem(js, err, "consumer %q of the stream %q", c.Durable, c.Stream)
	}
	return snapshot{stream: stream, consumer: consumer.CachedInfo()}, nil
}
