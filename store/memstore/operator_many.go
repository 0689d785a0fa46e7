package memstore

import (
	"context"
	"errors"

	"github.com/yekbar-go/yekbar"
)

// DiscardMany implements storage.Backend.
func (s *backend) DiscardMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor) ([]string, error) {
	return s.changeMany(ctx, consumer, messages, by, s.Discard)
}

// MakeDueMany implements storage.Backend.
func (s *backend) MakeDueMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor) ([]string, error) {
	return s.changeMany(ctx, consumer, messages, by, s.MakeDue)
}

// RestoreMany implements storage.Backend.
func (s *backend) RestoreMany(ctx context.Context, consumer string, messageIDs []string, by yekbar.Actor) ([]string, error) {
	return changeEach(messageIDs, func(id string) error { return s.Restore(ctx, consumer, id, by) })
}

// changeMany changes held messages one by one, oldest first.
func (s *backend) changeMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor,
	change func(ctx context.Context, consumer, id string, version yekbar.Version, by yekbar.Actor) error,
) ([]string, error) {
	var hs []yekbar.HeldMessage
	s.mu.Lock()
	for id := range messages {
		if k := (claimKey{consumer, id}); s.held[k].State != "" && s.flying[k] == nil {
			hs = append(hs, s.held[k])
		}
	}
	s.mu.Unlock()
	return changeEach(oldestFirst(hs), func(id string) error { return change(ctx, consumer, id, messages[id], by) })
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
