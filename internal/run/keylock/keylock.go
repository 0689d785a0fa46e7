// Package keylock has one lock for each key, within one process. A consumer locks the ID of a
// message. So further copies of the message wait in memory, and not with a connection each.
package keylock

import (
	"context"
	"errors"
	"sync"
	"time"
)

// A Set has one lock for each key. The zero value is ready for use.
type Set struct {
	mu sync.Mutex

	// locked has the locked keys. A key's channel is closed when the key is unlocked. The channel is
	// nil while nobody waits for that.
	locked map[string]chan struct{}
}

// ErrTaken reports that a key was still locked when the time to wait was over.
var ErrTaken = errors.New("the key is still locked")

// Lock waits up to limit for the lock of key. Its error is ErrTaken or ctx.Err().
func (s *Set) Lock(ctx context.Context, key string, limit time.Duration) error {
	unlocked, ok := s.TryLock(key)
	if ok {
		return nil
	}

	timer := time.NewTimer(limit)
	defer timer.Stop()
	for !ok {
		select {
		case <-unlocked:
			unlocked, ok = s.TryLock(key)
		case <-timer.C:
			return ErrTaken
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// TryLock reports whether it has locked key. If not, unlocked is closed when the key's present
// holder unlocks it.
func (s *Set) TryLock(key string) (unlocked <-chan struct{}, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if c, taken := s.locked[key]; taken {
		if c == nil {
			c = make(chan struct{})
			s.locked[key] = c
		}
		return c, false
	}

	if s.locked == nil {
		s.locked = make(map[string]chan struct{})
	}
	s.locked[key] = nil
	return nil, true
}

// Unlock unlocks key, and wakes all callers that wait for it.
func (s *Set) Unlock(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if c := s.locked[key]; c != nil {
		close(c)
	}
	delete(s.locked, key)
}
