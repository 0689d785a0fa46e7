package membroker

import (
	"context"
)

// Drained reports whether every message of the subscription is acknowledged.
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

// Backlog notes where the topics end now. Its result reports whether all messages up to there are
// acknowledged. yekbar recover waits for that.
func (s *source) Backlog(ctx context.Context) (done func(context.Context) (bool, error), err error) {
	s.broker.mu.Lock()
	defer s.broker.mu.Unlock()
	ends := map[*topic]int{}
	for _, t := range s.topics {
		ends[t] = len(t.all)
	}

	return func(ctx context.Context) (bool, error) {
		s.broker.mu.Lock()
		defer s.broker.mu.Unlock()
		reached := true
		for t, end := range ends {
			t.skipDone()
			reached = reached && t.done >= min(end, len(t.all))
		}
		return reached, s.broker.reachable(ctx)
	}, s.broker.reachable(ctx)
}
