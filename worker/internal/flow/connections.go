package flow

import (
	"errors"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/worker/internal/health"
)

// A ConnectionLimit reacts to a database pool that has too few connections. There are two cases.
//
// A handler gets no second connection. It holds its transaction's connection while it waits. If all
// handlers do that, each waits for the others. So the limit lets fewer handlers run at the same
// time. The handlers should be corrected all the same, so Health reports it.
//
// The pool is exhausted: an attempt gets no connection at all. That sets no limit, but Health
// reports it if it lasts.
type ConnectionLimit struct {
	handlerErrLasts time.Duration // how long the limit and the report outlast handlerErrAt
	patience        time.Duration // how long the pool may be exhausted before Health reports it

	mu        sync.Mutex
	running   int           // handlers between Enter and Leave
	limit     int           // for running; 0: no limit
	loweredAt time.Time     // when the limit was last set
	changed   chan struct{} // closed and replaced when a handler ends under a limit, or the limit ends

	handlerErr   error // why a handler last got no second connection
	handlerErrAt time.Time

	exhaustedErr   error     // nil until the pool has been exhausted for longer than patience
	exhaustedSince time.Time // zero: the last attempt got a connection
	exhaustedAt    time.Time // when an attempt last got no connection
}

// NewConnectionLimit returns a ConnectionLimit that limits nothing yet.
func NewConnectionLimit(handlerTimeout time.Duration) *ConnectionLimit {
	return &ConnectionLimit{
		handlerErrLasts: health.QuietFor + handlerTimeout,
		patience:        handlerTimeout,
		changed:         make(chan struct{}),
	}
}

// Enter waits until one more handler may run. It returns false if stop or lost is closed first.
// After true, the caller must call [ConnectionLimit.Leave].
func (l *ConnectionLimit) Enter(stop, lost <-chan struct{}) bool {
	for {
		entered, changed := l.tryEnter()
		if entered {
			return true
		}

		select {
		case <-changed:
			continue
		case <-stop:
			return false
		case <-lost:
			return false
		}
	}
}

// tryEnter counts one more running handler, or else returns a channel to wait on.
func (l *ConnectionLimit) tryEnter() (entered bool, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()

	// Without a limit, Leave wakes nobody. So the attempts that still wait must be woken now.
	if l.limit > 0 && l.handlerErrIsOld() {
		l.limit = 0
		l.wakeWaiters()
	}

	if l.limit > 0 && l.running >= l.limit {
		return false, l.changed
	}
	l.running++
	return true, nil
}

// Leave notes that a handler has ended.
func (l *ConnectionLimit) Leave() {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.running--
	if l.limit > 0 {
		l.wakeWaiters()
	}
}

// NoteBusy notes an attempt that has failed because all connections were in use.
func (l *ConnectionLimit) NoteBusy(err *yekbar.BusyError, attemptBegan time.Time) (shouldLog bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if err.Handler {
		return l.lowerLimit(err, attemptBegan)
	}
	return l.noteExhausted(err)
}

// GotConnection notes an attempt that has got its connection, so the pool is not exhausted.
func (l *ConnectionLimit) GotConnection() {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.exhaustedSince = time.Time{}
	l.exhaustedErr = nil
}

// Problem returns the error for Health about the pool, or nil.
func (l *ConnectionLimit) Problem() error {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.expireExhausted()
	if l.handlerErrIsOld() {
		return l.exhaustedErr
	}
	return errors.Join(l.exhaustedErr, l.handlerErr)
}

// The following methods need l.mu.

func (l *ConnectionLimit) wakeWaiters() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// lowerLimit reacts to a handler that got no second connection.
func (l *ConnectionLimit) lowerLimit(err *yekbar.BusyError, attemptBegan time.Time) (shouldLog bool) {
	l.handlerErr = err
	l.handlerErrAt = time.Now()

	switch {
	case l.limit == 0:
		// This leaves two connections for each handler.
		l.limit = max(1, err.Connections/2)
	case attemptBegan.After(l.loweredAt):
		// Half was still too many, because other code uses the pool's connections too.
		l.limit = 1
	default:
		// The attempt began before the present limit, so it says nothing about that limit.
		return false
	}

	l.loweredAt = time.Now()
	return true
}

func (l *ConnectionLimit) handlerErrIsOld() bool {
	return time.Since(l.handlerErrAt) > l.handlerErrLasts
}

// noteExhausted notes an attempt that got no connection at all.
func (l *ConnectionLimit) noteExhausted(err *yekbar.BusyError) (becomesProblem bool) {
	l.expireExhausted()

	l.exhaustedAt = time.Now()
	if l.exhaustedSince.IsZero() {
		l.exhaustedSince = l.exhaustedAt
	}

	becomesProblem = l.exhaustedErr == nil && time.Since(l.exhaustedSince) > l.patience
	if becomesProblem {
		l.exhaustedErr = err
	}
	return becomesProblem
}

// expireExhausted ends the report of an exhausted pool if no attempt renews it. The messages may
// have gone to another worker.
func (l *ConnectionLimit) expireExhausted() {
	if time.Since(l.exhaustedAt) > l.patience+health.RetriedWithin {
		l.exhaustedSince = time.Time{}
		l.exhaustedErr = nil
	}
}
