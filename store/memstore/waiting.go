package memstore

import (
	"context"
	"fmt"
	"time"
)

// Later moves the store's clock forward. A test can so reach the end of a delay,
// a lease or a retention without waiting.
func (s *backend) Later(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ahead += d
}

// now returns the time by the store's clock. The caller holds the lock.
func (s *backend) now() time.Time { return time.Now().UTC().Add(s.ahead) }

// AwaitWaiters returns when n calls are waiting for a claim in flight. A test can
// so make sure that they wait before it goes on.
func (s *backend) AwaitWaiters(ctx context.Context, n int) error {
	for {
		s.mu.Lock()
		waiters, changed := s.waiters, s.waitersChanged
		s.mu.Unlock()
		if waiters >= n {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("memstore: %d of %d calls wait for a claim: %w", waiters, n, ctx.Err())
		}
	}
}

// await waits until a flight has landed. It returns false if timeout came first.
// A nil timeout never comes.
func (s *backend) await(ctx context.Context, landed <-chan struct{}, timeout <-chan time.Time) (bool, error) {
	s.countWaiters(1)
	defer s.countWaiters(-1)
	select {
	case <-landed:
		return true, nil
	case <-timeout:
		return false, nil
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

func (s *backend) countWaiters(change int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiters += change
	close(s.waitersChanged)
	s.waitersChanged = make(chan struct{})
}
