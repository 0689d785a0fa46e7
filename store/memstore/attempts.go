package memstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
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

func (c attemptCount) attempts() yekbar.Attempts {
	return yekbar.Attempts{Failed: c.failed, Crashed: c.crashed, Errors: slices.Clone(c.errors)}
}

// AddFailure implements yekbar.AttemptStore.
func (s *Store) AddFailure(ctx context.Context, consumer, messageID, failure string) (yekbar.Attempts, error) {
	return s.changeAttempts(ctx, claimKey{consumer, messageID}, func(c *attemptCount, _ time.Time) yekbar.Attempts {
		c.failed++
		c.errors = append(c.errors, failure)
		c.errors = slices.Clone(c.errors[max(0, len(c.errors)-keptErrors):])
		c.startUntil = time.Time{}
		return c.attempts()
	})
}

// CountFailures is for Yekbar's workers. It returns how many failures AddFailure has recorded.
func (s *Store) CountFailures(ctx context.Context, consumer, messageID string) (int, error) {
	a, err := s.changeAttempts(ctx, claimKey{consumer, messageID}, func(c *attemptCount, _ time.Time) yekbar.Attempts {
		return c.attempts()
	})
	return a.Failed, err
}

// Start implements yekbar.AttemptStore.
func (s *Store) Start(ctx context.Context, consumer, messageID string, within time.Duration) (yekbar.Attempts, error) {
	return s.changeAttempts(ctx, claimKey{consumer, messageID}, func(c *attemptCount, now time.Time) yekbar.Attempts {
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

// ClearStart implements yekbar.AttemptStore.
func (s *Store) ClearStart(ctx context.Context, consumer, messageID string) error {
	_, err := s.changeAttempts(ctx, claimKey{consumer, messageID}, func(c *attemptCount, _ time.Time) yekbar.Attempts {
		c.startUntil = time.Time{}
		return yekbar.Attempts{}
	})
	return err
}

// ClearAttempts implements yekbar.AttemptStore.
func (s *Store) ClearAttempts(ctx context.Context, consumer, messageID string) error {
	_, err := s.changeAttempts(ctx, claimKey{consumer, messageID}, func(c *attemptCount, _ time.Time) yekbar.Attempts {
		*c = attemptCount{}
		return yekbar.Attempts{}
	})
	return err
}

// ClearAttempts implements storage.AttemptSession.
func (s session) ClearAttempts(_ context.Context, in yekbar.AttemptStore, consumer, messageID string) (cleared bool, err error) {
	t := s.t
	if in != yekbar.AttemptStore(t.s) {
		return false, nil
	}
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if err := t.usable(); err != nil {
		return false, err
	}
	t.cleared = append(t.cleared, claimKey{consumer, messageID})
	return true, nil
}

// changeAttempts changes the attemptCount of a message. If nothing is counted
// afterwards, it keeps none.
func (s *Store) changeAttempts(ctx context.Context, k claimKey, change func(c *attemptCount, now time.Time) yekbar.Attempts) (yekbar.Attempts, error) {
	if err := ctx.Err(); err != nil {
		return yekbar.Attempts{}, fmt.Errorf("memstore: count the attempts of message %q of consumer %q: %w", k.messageID, k.consumer, err)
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
