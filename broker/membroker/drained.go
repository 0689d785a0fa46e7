package membroker

import (
	"context"
)

// Drained reports whether every message of the subscription is acknowledged. yekbar recover
// waits for that.
func (s *source) Drained(ctx context.Context) (bool, error) {
	s.broker.mu.Lock()
	defer s.broker.mu.Unlock()
	drained := true
	for _, t := range s.topics {
		t.skipDone()
		drained = drained && t.done == len(t.all)
	}
	return drained, s.broker.reachable(ctx)
}
