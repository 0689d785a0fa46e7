package natsbroker

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"
)

// Drained reports whether every message of the subscription is acknowledged.
func (s *Source) Drained(ctx context.Context) (bool, error) {
	now, err := readSnapshot(ctx, s.js, s.config)
	return err == nil && now.consumer.NumPending == 0 && now.consumer.NumAckPending == 0, err
}

// KeepsAcknowledged reports whether acknowledged messages are kept, as Rewind needs.
func (s *Source) KeepsAcknowledged(ctx context.Context) (bool, error) {
	now, err := readSnapshot(ctx, s.js, s.config)
	return err == nil && now.stream.Config.Retention == jetstream.LimitsPolicy, err
}

// Backlog notes where the stream ends now. Its result reports whether all messages up to there are
// acknowledged. yekbar recover waits for that.
func (s *Source) Backlog(ctx context.Context) (done func(context.Context) (bool, error), err error) {
	first, err := readSnapshot(ctx, s.js, s.config)
	if err != nil {
		return nil, err
	}
	last := first.stream.State.LastSeq

	return func(ctx context.Context) (bool, error) {
		now, err := readConsumer(ctx, s.js, s.config, first.stream)
		if err != nil {
			return false, err
		}

		// The floor may stay below last, if that message has a subject which the consumer doesn't get.
		c := now.consumer
		allDelivered := c.NumPending == 0 || c.Delivered.Stream >= last
		return c.AckFloor.Stream >= last || (allDelivered && c.NumAckPending == 0), nil
	}, nil
}
