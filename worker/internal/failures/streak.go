// Package failures remembers failures, as evidence for package blame.
package failures

import (
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/breaker"
	"github.com/yekbar-go/yekbar/worker/internal/health"
)

// This file remembers failures, as evidence for blame.

const (
	// burstFor is how long a burst of unreadable messages may wait for a good one, before
	// it counts as a broken release.
	burstFor = 10 * time.Second
	// logPausedEvery is the least time between two warnings about failures in a pause.
	logPausedEvery = 5 * time.Second
)

// A Streak counts the different messages that failed in a row, without
// one that succeeded in between.
type Streak struct {
	limit     int // the number of messages after which the consumer pauses itself; below 1: never
	reportFor time.Duration

	active atomic.Bool // a message failed since the last success; saves the lock for most messages
	mu     sync.Mutex
	run    failureRun
	before map[string]bool // the messages of the last pause
}

// A failureRun is the failures since the last success.
type failureRun struct {
	class     string          // what kind of failure is counted
	failed    map[string]bool // by message ID
	readable  int             // how many of them were not unreadable
	fullAt    time.Time       // when failed reached the limit
	paused    bool
	hurried   int // calls of hurry
	last      error
	lastAt    time.Time // of the last failure without ErrFailsAlone
	followers int       // messages that were parked behind their keys in the pause
	probes    int       // see burst
	unlogged  int       // failures since loggedAt
	loggedAt  time.Time
}

func NewStreak(limit int, timeout time.Duration) *Streak {
	return &Streak{limit: limit, reportFor: health.QuietFor + timeout}
}

// Add counts a failure of the message id. An empty id is not counted. A failure
// of another class starts a new count. It returns whether the consumer has
// paused itself, and whether that begins here.
func (s *Streak) Add(class, id string, unreadable bool, why error) (paused, begins bool) {
	if s.limit < 1 {
		return false, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active.Store(true)
	r := &s.run
	if r.failed == nil || (r.class != class && !r.paused) {
		*r = failureRun{class: class, failed: map[string]bool{}, paused: r.paused}
	}
	r.last = why
	if !errors.Is(why, ErrFailsAlone) {
		r.lastAt = time.Now()
	}
	if id != "" && !r.failed[id] && len(r.failed) < max(s.limit, breaker.LongestBurst) {
		r.failed[id] = true
		if !unreadable {
			r.readable++
		}
		if len(r.failed) == s.limit {
			r.fullAt = time.Now()
		}
	}
	begins = s.pauseIfDue()
	return r.paused, begins
}

// pauseIfDue reports whether a pause begins now. It needs s.mu.
func (s *Streak) pauseIfDue() bool {
	r := &s.run
	if r.paused || r.fullAt.IsZero() {
		return false
	}
	r.paused = r.readable >= s.limit || len(r.failed) >= breaker.LongestBurst || time.Since(r.fullAt) >= burstFor
	return r.paused
}

// Overdue begins a pause if no good message has followed a burst of unreadable ones. It
// then returns their last error.
func (s *Streak) Overdue() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.pauseIfDue() {
		return nil
	}
	return s.run.last
}

// Resume continues a pause that began in an earlier process.
func (s *Streak) Resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.run.paused = true
	s.active.Store(true)
}

// End notes a message that succeeded. It returns whether that ends a pause.
func (s *Streak) End() (paused bool) {
	if !s.active.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	paused = s.run.paused
	if paused {
		s.before = s.run.failed
	}
	s.run = failureRun{}
	s.active.Store(false)
	return paused
}

func (s *Streak) IsPaused() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.run.paused
}

// Hurry reports whether this pause may pass one more message at full speed.
func (s *Streak) Hurry() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.run.hurried++
	return s.run.hurried <= breaker.LongestBurst
}

// CountProbe counts a probe of a pause. Slow ones don't use up the quick probes of later messages.
func (s *Streak) CountProbe(follower bool) breaker.Burst {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.run
	if follower {
		r.followers++
	}
	messages := len(r.failed) + r.followers
	r.probes = min(r.probes+1, breaker.QuickProbes*messages)
	return breaker.Burst{Messages: messages, Probes: r.probes}
}

// CountForLog counts a failure. It returns how many a warning stands for, or 0 if none is due.
func (s *Streak) CountForLog() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.run
	r.unlogged++
	if !r.paused || time.Since(r.loggedAt) >= logPausedEvery {
		n, r.unlogged, r.loggedAt = r.unlogged, 0, time.Now()
	}
	return n
}

// Members returns the IDs of the messages that have failed in a row.
func (s *Streak) Members() map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.run.failed)
}

// FailedInLastPause reports, once, whether a message failed in a pause that a success has
// ended since.
func (s *Streak) FailedInLastPause(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer delete(s.before, id)
	return s.before[id] && !s.run.paused
}

// Problem returns the error for Health while the consumer has paused itself.
func (s *Streak) Problem() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.run.paused || time.Since(s.run.lastAt) > s.reportFor {
		return nil
	}
	return s.run.last
}

// ErrFailsAlone marks the failure of a slow tenant while the handler works for others. In quiet
// hours such failures pause the consumer, like any others. But they don't make it unhealthy.
var ErrFailsAlone = errors.New("only slow tenants fail")
