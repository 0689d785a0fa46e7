package natsbroker

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"
)

// Drained reports whether every message of the subscription is acknowledged. yekbar recover
// waits for that.
func (s *Source) Drained(ctx context.Context) (bool, error) {
	now, err := readSnapshot(ctx, s.js, s.config)
	return err == nil && now.consumer.NumPending == 0 && now.consumer.NumAckPending == 0, err
}

// KeepsAcknowledged reports whether acknowledged messages are kept, as Rewind needs.
func (s *Source) KeepsAcknowledged(ctx context.Context) (bool, error) {
	now, err := readSnapshot(ctx, s.js, s.config)
	return err == nil && now.stream.Config.Retention == jetstream.LimitsPolicy, err
}
