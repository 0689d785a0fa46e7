package natsbroker

import (
	"context"
)

// A durable that is deleted forgets where it took over. So the worker keeps that in its database.

// StartedAfter returns the positions at which the consumer of SourceConfig.StartAfter has left
// the stream to this one. It returns none for other consumers.
func (s *Source) StartedAfter(ctx context.Context) (map[string]string, error) {
	now, err := s.refresh(ctx)
	if err != nil || startOf(now.consumer.Config) == 0 {
		return nil, err
	}
	return s.positionsAt(startOf(now.consumer.Config), now), nil
}

// DeliversBefore reports whether the consumer would get a message from before these positions.
// It is false if the user may not read the stream's state, because the stream may be a new one.
func (s *Source) DeliversBefore(ctx context.Context, positions map[string]string) (bool, error) {
	now, err := s.refresh(ctx)
	if err != nil || now.streamUnknown() {
		return false, err
	}
	border, err := s.position(positions, now)
	return max(firstUnacknowledged(now.consumer), now.stream.State.FirstSeq) < border, err
}
