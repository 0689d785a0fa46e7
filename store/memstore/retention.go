package memstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Watermark implements storage.Backend.
func (s *backend) Watermark(ctx context.Context, consumer string, retention time.Duration) (storage.Window, error) {
	if err := ctx.Err(); err != nil {
		return storage.Window{}, fmt.Errorf("memstore: read the watermark of consumer %q: %w", consumer, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now, c := s.now(), s.consumer(consumer)
	c.pruning = c.pruning.Advance(now, retention)
	s.consumers[consumer] = c
	return storage.Window{Watermark: c.pruning.Watermark, Now: now}, nil
}

// Prune implements storage.Backend.
func (s *backend) Prune(ctx context.Context, consumer string, limit int) (deleted int, more bool, err error) {
	if err := ctx.Err(); err != nil {
		return 0, false, fmt.Errorf("memstore: prune consumer %q: %w", consumer, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	row := s.consumers[consumer]
	until := row.pruning.Limit(s.now())
	if until.IsZero() {
		return 0, false, nil
	}

	var old []claimKey
	for k, c := range s.claims {
		if k.consumer == consumer && c.state == yekbar.StateApplied && c.at.Before(until) {
			old = append(old, k)
		}
	}
	slices.SortFunc(old, func(a, b claimKey) int { return cmp.Compare(a.messageID, b.messageID) })
	for _, k := range old[:min(limit, len(old))] {
		delete(s.claims, k) // the claim has the result in it
		delete(s.attempts, k)
	}

	if !row.pass.Unfinished {
		row.pass.Watermark = until
	}
	row.pass.Unfinished = len(old) > limit
	s.consumers[consumer] = row
	return min(limit, len(old)), row.pass.Unfinished, nil
}

// PruneRests reports whether a worker can leave out its call of Prune. That is so after a pass
// through the claims, until the watermark has moved by a thirtieth of the retention.
func (s *backend) PruneRests(ctx context.Context, consumer string, retention time.Duration) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, fmt.Errorf("memstore: read how far consumer %q is pruned: %w", consumer, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.consumers[consumer]
	return c.pass.Rests(c.pruning.Limit(s.now()), retention), nil
}
