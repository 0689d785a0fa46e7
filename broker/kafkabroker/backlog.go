package kafkabroker

import (
	"context"
)

// Drained reports whether every message of the subscription is acknowledged.
func (s *Source) Drained(ctx context.Context) (bool, error) {
	g, err := s.readOffsets(ctx, s.config.Topics)
	return err == nil && g.reached(g.end), err
}

// Backlog notes where the partitions end now. Its result reports whether all messages up to there are
// acknowledged. yekbar recover waits for that. The messages of an open transaction count,
// and so do those that wait behind it.
func (s *Source) Backlog(ctx context.Context) (done func(context.Context) (bool, error), err error) {
	first, err := s.readOffsets(ctx, s.config.Topics)
	return func(ctx context.Context) (bool, error) {
		now, err := s.readOffsets(ctx, s.config.Topics)
		return err == nil && now.reached(first.end), err
	}, err
}

// reached reports whether the group has committed these offsets, as far as the log still has
// them. In a partition without an offset, all messages wait.
func (g groupOffsets) reached(ends map[topicPartition]int64) bool {
	for at, end := range ends {
		if max(g.valid[at].Offset, g.start[at]) < min(end, g.end[at]) {
			return false
		}
	}
	return true
}
