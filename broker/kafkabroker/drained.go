package kafkabroker

import (
	"context"
)

// Drained reports whether every message of the subscription is acknowledged. yekbar recover
// waits for that.
func (s *Source) Drained(ctx context.Context) (bool, error) {
	g, err := s.readOffsets(ctx, s.config.Topics)
	if err != nil {
		return false, err
	}
	for at, end := range g.end {
		if max(g.valid[at].Offset, g.start[at]) < end {
			return false, nil
		}
	}
	return true, nil
}
