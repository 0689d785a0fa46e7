package memstore

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

var _ settings.Store = (*backend)(nil)

// ReadSettings implements storage.Backend. It returns the consumers' stored settings.
func (s *backend) ReadSettings(context.Context) (map[string]settings.Settings, time.Time, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]settings.Settings{}
	for name, c := range s.consumers {
		if c.renamedTo == "" {
			all[name] = settings.Parse(c.settings)
		}
	}
	return all, s.now(), nil
}

// ChangeSettings implements storage.Backend. It changes what a consumer's row remembers.
func (s *backend) ChangeSettings(_ context.Context, consumer string, change settings.ChangeFunc) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.consumer(consumer)
	c.settings, err = settings.Apply(c.settings, s.now(), change)
	if err == nil {
		s.consumers[consumer] = c
	}
	return err
}

// HasClaims implements storage.Backend. It reports whether a consumer has applied a message
// since a time. For the zero time, a claim in any state counts.
func (s *backend) HasClaims(_ context.Context, consumer string, since time.Time) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, c := range s.claims {
		if k.consumer == consumer && (since.IsZero() || (c.state == yekbar.StateApplied && !c.at.Before(since))) {
			return true, nil
		}
	}
	return false, nil
}
