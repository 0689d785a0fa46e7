package adapter

import (
	"context"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/broker"
)

// A ReceiveLock lets one call of a source's Receive run at a time, and none after
// Close.
type ReceiveLock struct {
	locked chan struct{} // full while it is locked
	ctx    context.Context
	cancel context.CancelFunc
	closed atomic.Bool
}

// NewReceiveLock returns an unlocked ReceiveLock.
func NewReceiveLock() *ReceiveLock {
	l := &ReceiveLock{locked: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// Context returns a context that ends when Close is called. A Receive that
// waits for messages must then return.
func (l *ReceiveLock) Context() context.Context { return l.ctx }

// Lock waits until the lock is free. It returns ErrClosed after Close, and
// ctx.Err() if ctx ends first.
func (l *ReceiveLock) Lock(ctx context.Context) error {
	select {
	case l.locked <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	case <-l.ctx.Done():
		return broker.ErrClosed
	}

	// If several cases are ready, select chooses any. So both contexts are checked again.
	err := ctx.Err()
	if l.ctx.Err() != nil {
		err = broker.ErrClosed
	}
	if err != nil {
		l.Unlock()
	}
	return err
}

// TryLock takes the lock if it is free, and reports whether it did.
func (l *ReceiveLock) TryLock() bool {
	select {
	case l.locked <- struct{}{}:
		return true
	default:
		return false
	}
}

// Unlock frees the lock.
func (l *ReceiveLock) Unlock() { <-l.locked }

// Close ends Context, waits until the running Receive has returned, and keeps
// the lock for ever. If it was called before, it returns false at once.
func (l *ReceiveLock) Close() bool {
	if l.closed.Swap(true) {
		return false
	}

	l.cancel()
	l.locked <- struct{}{}
	return true
}
