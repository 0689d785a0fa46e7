// Package keylock has one lock for each key, within one process. A consumer locks the ID of a
// message. So further copies of the message wait in memory, and not with a connection each.
package keylock

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Set lets one copy of a message at a time use the database. The other
// copies in this process wait in memory, and not with a connection each.
type Set struct {
	mu sync.Mutex
	// locked has the IDs of the locked messages. Each channel is closed when its
	// message is unlocked; it is nil while nobody waits for that.
	locked map[string]chan struct{}
}

// ErrTaken reports that a key was still locked when the time to wait was over.
var ErrTaken = errors.New("the key is still locked")

// Lock waits up to limit for the lock, and then returns ErrTaken.
func (l *Set) Lock(ctx context.Context, id string, limit time.Duration) error {
	unlocked, ok := l.TryLock(id)
	if ok {
		return nil
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for !ok {
		select {
		case <-unlocked:
			unlocked, ok = l.TryLock(id)
		case <-timer.C:
			return ErrTaken
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// TryLock reports whether it locked the message. If another copy has the lock,
// unlocked is closed when that copy gives it up.
func (l *Set) TryLock(id string) (unlocked <-chan struct{}, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c, taken := l.locked[id]; taken {
		if c == nil {
			c = make(chan struct{})
			l.locked[id] = c
		}
		return c, false
	}
	if l.locked == nil {
		l.locked = make(map[string]chan struct{})
	}
	l.locked[id] = nil
	return nil, true
}

func (l *Set) Unlock(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.locked[id]; c != nil {
		close(c)
	}
	delete(l.locked, id)
}
