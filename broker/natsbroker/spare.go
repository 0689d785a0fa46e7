package natsbroker

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// Rewind deletes a consumer and creates it again. Meanwhile a spare consumer keeps the new
// configuration, so that a kill between the two doesn't lose it. A rewind also works without
// the spare, which the user's rights or the stream's limits may forbid.

// spareTimeout limits a request about the spare. The server doesn't answer a forbidden one.
const spareTimeout = 3 * time.Second

func (c SourceConfig) spare() string { return c.Durable + "-yekbar-rewind" }

// OpenToRewind is OpenSource for a program that calls Rewind. It first completes an earlier
// Rewind that was interrupted after it had deleted the consumer.
func OpenToRewind(ctx context.Context, rawURL string) (*Source, error) {
	return openSource(ctx, rawURL, completeRewind)
}

func completeRewind(ctx context.Context, js jetstream.JetStream, c SourceConfig) error {
	asking, cancel := context.WithTimeout(ctx, spareTimeout)
	defer cancel()
	spare, err := js.Consumer(asking, c.Stream, c.spare())
	if err != nil {
		return nil // usually there is none; NewSource reports a missing consumer
	}
	_, err = js.Consumer(ctx, c.Stream, c.Durable)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		config := spare.CachedInfo().Config
		config.Name = c.Durable
		config.Durable = c.Durable
		_, err = js.CreateConsumer(ctx, c.Stream, config)
	}
	if err != nil {
		return problem(js, err, "the interrupted rewind of consumer %q of the stream %q can't be completed", c.Durable, c.Stream)
	}
	deleteSpare(ctx, js, c)
	return nil
}

func createSpare(ctx context.Context, js jetstream.JetStream, c SourceConfig, config jetstream.ConsumerConfig) (created bool) {
	ctx, cancel := context.WithTimeout(ctx, spareTimeout)
	defer cancel()
	deleteSpare(ctx, js, c) // an earlier one may have another start
	config.Name, config.Durable = c.spare(), c.spare()
	_, err := js.CreateConsumer(ctx, c.Stream, config)
	return err == nil
}

func deleteSpare(ctx context.Context, js jetstream.JetStream, c SourceConfig) {
	_ = js.DeleteConsumer(ctx, c.Stream, c.spare()) // one that stays holds no message back
}
