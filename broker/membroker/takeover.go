package membroker

import "context"

// DeliversBefore reports whether a message from before these positions is not acknowledged. A
// worker asks that for the positions at which it took the subscription over.
func (s *source) DeliversBefore(ctx context.Context, positions map[string]string) (bool, error) {
	b := s.broker
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.reachable(ctx); err != nil {
		return false, err
	}

	for _, t := range s.topics {
		t.skipDone()
		border, err := t.parsePosition(positions[t.name])
		if err != nil || t.done < min(border, len(t.all)) {
			return err == nil, err
		}
	}
	return false, nil
}
