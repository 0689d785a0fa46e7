package flow

import (
	"errors"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/worker/internal/health"
)

// ConnectionLimit reacts to a database pool that has too few connections.
//
// A handler that takes a second connection of the pool holds its transaction's
// connection meanwhile. If all handlers do that, each waits for the others.
// Then fewer handlers run at the same time, so that each gets its second
// connection. The handlers should be corrected all the same, so Health reports
// it.
type ConnectionLimit struct {
	reportFor time.Duration // how long Health reports a handler that waited for a second connection
	patience  time.Duration // how long attempts may wait, without one that succeeds, before Health reports it

	mu      sync.Mutex
	running int           // handlers
	limit   int           // handlers at the same time; 0: no limit
	left    chan struct{} // closed and replaced when a handler has ended
	limited time.Time     // when limit last changed

	second     error     // why a handler last got no second connection
	secondAt   time.Time // when that was
	none       error     // why an attempt last got no connection at all
	noneBefore time.Time // when attempts began to get none; zero: the last one got one
	noneAt     time.Time // when the last one got none
}

func NewConnectionLimit(timeout time.Duration) *ConnectionLimit {
	return &ConnectionLimit{reportFor: health.QuietFor + timeout, patience: timeout, left: make(chan struct{})}
}

// Enter waits until one more handler may run. It returns false if stop or lost
// was closed first. After true, the caller must call leave.
func (l *ConnectionLimit) Enter(stop, lost <-chan struct{}) bool {
	for {
		l.mu.Lock()
		if l.limit > 0 && time.Since(l.secondAt) > l.reportFor {
			l.limit = 0
		}
		if l.limit == 0 || l.running < l.limit {
			l.running++
			l.mu.Unlock()
			return true
		}
		left := l.left
		l.mu.Unlock()
		select {
		case <-left:
		case <-stop:
			return false
		case <-lost:
			return false
		}
	}
}

func (l *ConnectionLimit) Leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running--
	if l.limit > 0 {
		close(l.left)
		l.left = make(chan struct{})
	}
}

// Busy notes an attempt that failed because all connections were in use. began
// is when the attempt began. It returns whether this should be logged.
func (l *ConnectionLimit) Busy(err *yekbar.BusyError, began time.Time) (news bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !err.Handler {
		l.forgetNone()
		l.noneAt = time.Now()
		if l.noneBefore.IsZero() {
			l.noneBefore = l.noneAt
		}
		news = l.none == nil && time.Since(l.noneBefore) > l.patience
		if news {
			l.none = err
		}
		return news
	}
	l.second, l.secondAt = err, time.Now()
	switch {
	case l.limit == 0:
		l.limit = max(1, err.Connections/2)
	case began.After(l.limited):
		l.limit = 1 // half was still too many: other programs use the pool's connections too
	default:
		return false
	}
	l.limited = time.Now()
	return true
}

// GotOne notes an attempt that had its connection.
func (l *ConnectionLimit) GotOne() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noneBefore = time.Time{}
	l.none = nil
}

// forgetNone ends the report if no attempt renews it: the messages may have gone to another
// worker. It needs l.mu.
func (l *ConnectionLimit) forgetNone() {
	if time.Since(l.noneAt) > l.patience+health.RetriedWithin {
		l.noneBefore = time.Time{}
		l.none = nil
	}
}

// Problem returns what Health reports about the pool, or nil.
func (l *ConnectionLimit) Problem() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgetNone()
	if time.Since(l.secondAt) > l.reportFor {
		return l.none
	}
	return errors.Join(l.none, l.second)
}
