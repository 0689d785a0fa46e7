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

const (
	// unreadableGrace is how long the worker waits for a good message after a burst of unreadable
	// messages. Then the burst counts as a broken release.
	unreadableGrace = 10 * time.Second
	// logPausedEvery is the least time between two warnings about failures in a self-pause.
	logPausedEvery = 5 * time.Second
)

// ErrFailsAlone marks the failure of a slow tenant while the handler works for others. In quiet
// hours such failures pause the consumer, like any others. But they don't make it unhealthy.
var ErrFailsAlone = errors.New("only slow tenants fail")

// ErrSilentDestination marks a failure for which the destination of effects is to blame, and not
// the handler.
var ErrSilentDestination = errors.New("calls get no answer")

// A Streak counts the different messages that have failed in a row, without a success in between.
// When they reach a limit, the messages are probably not the cause, and the consumer pauses itself.
// The next success ends both the streak and the self-pause.
//
// Unreadable messages begin a self-pause only after a grace time, because they may be a burst with
// good messages behind it.
type Streak struct {
	limit     int
	reportFor time.Duration // how long Problem reports a self-pause after its last failure

	// active says that End has something to end. It saves the lock for most messages.
	active atomic.Bool

	mu        sync.Mutex
	current   streakState
	lastPause map[string]bool // the IDs of the messages of the last self-pause that has ended
}

// A streakState describes the failures since the last success.
type streakState struct {
	class          string          // the kind of failure that is counted
	failed         map[string]bool // by message ID
	readable       int             // how many of these messages were readable
	reachedLimitAt time.Time       // zero while fewer messages have failed
	paused         bool

	// For streak_keys.go.
	keys      map[string]bool // the ordering keys that these messages block
	keysAt    time.Time       // when the last key was added
	countedAt time.Time       // when KeysToCount last returned them
	waiting   int             // messages that wait behind these keys; 0 unless they reach the limit

	// For Problem and PauseIfOverdue.
	lastErr     error
	unhealthyAt time.Time // the last failure without ErrFailsAlone

	// For the speed of a self-pause.
	hurried   int // calls of Hurry
	followers int // messages that were parked behind their keys
	probes    int // see breaker.Burst

	// For CountForLog.
	unlogged int // failures since loggedAt
	loggedAt time.Time
}

// NewStreak returns a streak that pauses the consumer after limit messages, or never if limit is
// below 1.
func NewStreak(limit int, handlerTimeout time.Duration) *Streak {
	return &Streak{limit: limit, reportFor: health.QuietFor + handlerTimeout}
}

// Add notes a failure of the message id. An empty id is not counted. class is the kind of failure,
// such as an SQLSTATE. Add returns whether the consumer has paused itself, and whether the
// self-pause begins with this failure.
func (s *Streak) Add(class, id string, unreadable bool, why error) (paused, begins bool) {
	if s.limit < 1 {
		return false, false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.active.Store(true)

	// A failure of another class starts a new count, unless the self-pause has begun.
	c := &s.current
	startsOver := c.class != class && !c.paused
	if c.failed == nil || startsOver {
		*c = streakState{class: class, failed: map[string]bool{}, paused: c.paused}
	}

	c.lastErr = why
	if !errors.Is(why, ErrFailsAlone) {
		c.unhealthyAt = time.Now()
	}

	s.countMessage(id, unreadable)
	begins = s.pauseIfDue()
	return c.paused, begins
}

// countMessage adds a message to the streak, once. It needs s.mu.
func (s *Streak) countMessage(id string, unreadable bool) {
	c := &s.current
	isNew := id != "" && !c.failed[id]
	hasRoom := len(c.failed) < max(s.limit, breaker.LongestBurst)
	if !isNew || !hasRoom {
		return
	}

	c.failed[id] = true
	if !unreadable {
		c.readable++
	}
	if len(c.failed) == s.limit && c.reachedLimitAt.IsZero() {
		c.reachedLimitAt = time.Now()
	}
}

// pauseIfDue begins the self-pause if it is due, and reports whether it did. It needs s.mu.
func (s *Streak) pauseIfDue() bool {
	c := &s.current
	if c.paused || c.reachedLimitAt.IsZero() {
		return false
	}

	// The messages that wait count like those in front of them.
	readable := c.readable
	if c.readable == len(c.failed) {
		readable += c.waiting
	}

	mayBeUnreadableBurst := readable < s.limit && len(c.failed) < breaker.LongestBurst
	if mayBeUnreadableBurst && time.Since(c.reachedLimitAt) < unreadableGrace {
		return false
	}

	c.paused = true
	return true
}

// PauseIfOverdue begins the self-pause if no good message has followed a burst of unreadable messages in
// time, or if CountWaiting has reached the limit. It then returns the last error, and otherwise nil.
// The worker calls it regularly, because no further message may come.
func (s *Streak) PauseIfOverdue() error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.pauseIfDue() {
		return nil
	}
	return s.current.lastErr
}

// Resume continues a self-pause that began in an earlier process.
func (s *Streak) Resume() {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.current.paused = true
	s.active.Store(true)
}

// End ends the streak, because a message has succeeded. It reports whether that ends a self-pause.
func (s *Streak) End() (wasPaused bool) {
	if !s.active.Load() {
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	wasPaused = s.current.paused
	if wasPaused {
		s.lastPause = s.current.failed
	}

	s.current = streakState{}
	s.active.Store(false)
	return wasPaused
}

// IsPaused reports whether the consumer has paused itself because of this streak.
func (s *Streak) IsPaused() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current.paused
}

// PausesWith reports whether the consumer has paused itself, or would reach the limit for that if
// the message id failed now.
func (s *Streak) PausesWith(id string) bool {
	if s.limit < 1 {
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	messages := len(s.current.failed)
	if !s.current.failed[id] {
		messages++
	}
	return s.current.paused || messages >= s.limit
}

// Problem returns the error for Health while the consumer has paused itself and messages still fail.
// It returns nil if calls get no answer, because that is a problem of their destination.
func (s *Streak) Problem() error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.current.paused || time.Since(s.current.unhealthyAt) > s.reportFor {
		return nil
	}
	if errors.Is(s.current.lastErr, ErrSilentDestination) {
		return nil
	}
	return s.current.lastErr
}

// Members returns the IDs of the messages that have failed in a row.
func (s *Streak) Members() map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.current.failed)
}

// FailedInLastPause reports whether a message failed in a self-pause that a success has ended since.
// It says so only once for a message, and not during a new self-pause.
func (s *Streak) FailedInLastPause(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	failed := s.lastPause[id]
	delete(s.lastPause, id)
	return failed && !s.current.paused
}

// Hurry reports whether this self-pause may pass one more message at full speed, and counts it.
func (s *Streak) Hurry() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.current.hurried++
	return s.current.hurried <= breaker.LongestBurst
}

// CountProbe counts a probe of the self-pause. The breaker computes its next pause from the result.
// follower says that the probe's message didn't fail, but was parked behind its key.
func (s *Streak) CountProbe(follower bool) breaker.Burst {
	s.mu.Lock()
	defer s.mu.Unlock()

	c := &s.current
	if follower {
		c.followers++
	}
	messages := len(c.failed) + c.followers

	// The count stops when the quick probes are used up. Otherwise the slow probes that follow
	// would use up the quick probes of later messages.
	c.probes = min(c.probes+1, breaker.QuickProbes*messages)
	return breaker.Burst{Messages: messages, Probes: c.probes}
}

// CountForLog counts a failure. If a warning is due, it returns how many failures the warning
// stands for. Otherwise it returns 0.
func (s *Streak) CountForLog() int {
	s.mu.Lock()
	defer s.mu.Unlock()

	c := &s.current
	c.unlogged++
	if c.paused && time.Since(c.loggedAt) < logPausedEvery {
		return 0
	}

	failures := c.unlogged
	c.unlogged = 0
	c.loggedAt = time.Now()
	return failures
}
