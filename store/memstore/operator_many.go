package memstore

import (
	"context"
	"errors"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

var _ storage.BulkStore = (*Store)(nil)

// DiscardMany implements storage.BulkStore.
func (s *Store) DiscardMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor) ([]string, error) {
	return s.changeMany(ctx, consumer, messages, by, s.Discard)
}

// MakeDueMany implements storage.BulkStore.
func (s *Store) MakeDueMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor) ([]string, error) {
	return s.changeMany(ctx, consumer, messages, by, s.MakeDue)
}

// RestoreMany implements storage.BulkStore.
func (s *Store) RestoreMany(ctx context.Context, consumer string, messageIDs []string, by yekbar.Actor) ([]string, error) {
	return changeEach(messageIDs, func(id string) error { return s.Restore(ctx, consumer, id, by) })
}

// changeMany changes held messages one by one, oldest first.
func (s *Store) changeMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor,
	change func(ctx context.Context, consumer, id string, by yekbar.Actor) error,
) ([]string, error) {
	var hs []yekbar.HeldMessage
	s.mu.Lock()
	for id := range messages {
		if k := (claimKey{consumer, id}); s.held[k].State != "" && s.flying[k] == nil {
			hs = append(hs, s.held[k])
		}
	}
	s.mu.Unlock()
	return changeEach(oldestFirst(hs), func(id string) error { return change(storage.IfVersion(ctx, messages[id]), consumer, id, by) })
}

func changeEach(ids []string, change func(id string) error) (changed []string, _ error) {
	for _, id := range ids {
		switch err := change(id); {
		case err == nil:
			changed = append(changed, id)
		case !errors.Is(err, yekbar.ErrNotHeld) && !errors.Is(err, yekbar.ErrNotDiscarded):
			return changed, err
		}
	}
	return changed, nil
}
