package memstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage"
)

// An attemptCount counts the attempts of a message that didn't succeed.
type attemptCount struct {
	failed, crashed int
	errors          []string
	// startUntil is when the attempt that is running must have ended. Later it
	// counts as crashed. It is zero if no attempt is running.
	startUntil time.Time
}

// keptErrors is how many errors of a message are kept: the last ones.
const keptErrors = 10

func (c attemptCount) attempts() storage.Attempts {
	return storage.Attempts{Failed: c.failed, Crashed: c.crashed, Errors: slices.Clone(c.errors)}
}

// AddFailure implements storage.Backend.
func (s *backend) AddFailure(ctx context.Context, consumer, messageID, failure string) (storage.Attempts, error) {
	return s.changeAttempts(ctx, claimKey{consumer, messageID}, func(c *attemptCount, _ time.Time) storage.Attempts {
		c.failed++
		c.errors = append(c.errors, failure)
		c.errors = slices.Clone(c.errors[max(0, len(c.errors)-keptErrors):])
		c.startUntil = time.Time{}
		return c.attempts()
	})
}

// CountFailures implements storage.Backend. It returns how many failures AddFailure has recorded.
func (s *backend) CountFailures(ctx context.Context, consumer, messageID string) (int, error) {
	a, err := s.changeAttempts(ctx, claimKey{consumer, messageID}, func(c *attemptCount, _ time.Time) storage.Attempts {
		return c.attempts()
	})
	return a.Failed, err
}

// Start implements storage.Backend.
func (s *backend) Start(ctx context.Context, consumer, messageID string, within time.Duration) (storage.Attempts, error) {
	return s.changeAttempts(ctx, claimKey{consumer, messageID}, func(c *attemptCount, now time.Time) storage.Attempts {
		if c.startUntil.After(now) {
			a := c.attempts()
			a.Running = true
			return a
		}
		if !c.startUntil.IsZero() {
			c.crashed++
		}
		c.startUntil = now.Add(within)
		return c.attempts()
	})
}

// ClearStart implements storage.Backend.
func (s *backend) ClearStart(ctx context.Context, consumer, messageID string) error {
	_, err := s.changeAttempts(ctx, claimKey{consumer, messageID}, func(c *attemptCount, _ time.Time) storage.Attempts {
		c.startUntil = time.Time{}
		return storage.Attempts{}
	})
	return err
}

// ClearAttempts implements storage.Backend.
func (s *backend) ClearAttempts(ctx context.Context, consumer, messageID string) error {
	_, err := s.changeAttempts(ctx, claimKey{consumer, messageID}, func(c *attemptCount, _ time.Time) storage.Attempts {
		*c = attemptCount{}
		return storage.Attempts{}
	})
	return err
}

// ClearAttempts implements storage.Session.
func (s session) ClearAttempts(_ context.Context, consumer, messageID string) error {
	t := s.t
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if err := t.usable(); err != nil {
		return err
	}
	t.cleared = append(t.cleared, claimKey{consumer, messageID})
	return nil
}

// changeAttempts changes the attemptCount of a message. If nothing is counted
// afterwards, it keeps none.
func (s *backend) changeAttempts(ctx context.Context, k claimKey, change func(c *attemptCount, now time.Time) storage.Attempts) (storage.Attempts, error) {
	if err := ctx.Err(); err != nil {
		return storage.Attempts{}, fmt.Errorf("memstore: count the attempts of message %q of consumer %q: %w", k.messageID, k.consumer, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.attempts[k]
	a := change(&c, s.now())
	if c.failed == 0 && c.crashed == 0 && c.startUntil.IsZero() {
		delete(s.attempts, k)
	} else {
		s.attempts[k] = c
	}
	return a, nil
}
