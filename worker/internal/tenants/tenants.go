// Package tenants keeps a tenant whose messages hang from taking all handlers of a worker.
//
// A tenant is slow after an attempt that took long and then failed. Slow tenants divide half of
// the handlers, or three quarters if they are many. Their other messages give way: they wait in
// the database, which costs them no attempt.
//
// The worker reports its attempts to [Set.FailedSlowly] and [Set.Succeeded]. Before it runs a slow
// tenant's message, it asks [Set.Enter] for a place. A worker that knows no tenants uses [HoldUp]
// to warn that it needs them.
//
// Nothing here limits a tenant that is not slow, or changes whose fault a failure is. Each worker
// judges for itself.
package tenants

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// Long is the shortest attempt whose failure makes a tenant slow, apart from a timeout.
	Long = time.Second
	// staysSlow is how long a tenant stays slow if none of its messages runs.
	staysSlow = 10 * time.Minute
	// successCounts is how long the success of another tenant shows that the handler works.
	successCounts = time.Hour
	// mostSlow limits the memory, if each message has a tenant of its own.
	mostSlow = 1000
)

// A Set has the slow tenants of one worker. It is safe for concurrent use.
type Set struct {
	timeout time.Duration // of an attempt

	mu       sync.Mutex
	slow     map[string]*tenant
	running  []*Place      // the oldest first
	freed    chan struct{} // closed and replaced when a place is freed
	failedAt time.Time     // the last slow failure of any tenant
	workedAt time.Time     // when the last successful attempt of a tenant that is not slow began
}

type tenant struct {
	since      time.Time // when it became slow
	failures   int       // slow failures
	failedAt   time.Time // the last slow failure
	works      bool      // a message has succeeded since then
	backlogEnd time.Time // by when the messages that gave way have come back; see Delay
}

// New returns a set for a worker whose attempts end after timeout.
func New(timeout time.Duration) *Set {
	return &Set{timeout: timeout, slow: map[string]*tenant{}, freed: make(chan struct{})}
}

// FailedSlowly makes a tenant slow. It reports whether that is new.
func (s *Set) FailedSlowly(name string) (isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetQuiet()

	t := s.slow[name]
	if t == nil {
		if len(s.slow) >= mostSlow {
			return false
		}
		t = &tenant{since: time.Now()}

		// The name may be a part of a large text, which the map must not keep in memory.
		s.slow[strings.Clone(name)] = t
	}

	s.failedAt = time.Now()
	t.failedAt = s.failedAt
	t.failures++
	t.works = false
	return t.failures == 1
}

// Succeeded notes an attempt that has applied a message. It reports whether the tenant stops being slow.
func (s *Set) Succeeded(name string, began time.Time) (recovered bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	t := s.slow[name]
	if t == nil {
		s.workedAt = began
		return false
	}

	t.works = true
	if !s.failedLongAgo(t) {
		return false
	}
	delete(s.slow, name)
	return true
}

// IsSlow reports whether a tenant's messages need a [Place].
func (s *Set) IsSlow(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	t := s.slow[name]
	return t != nil && !s.isQuiet(t)
}

// FailsAlone reports whether a tenant is slow, and the handler has worked for another tenant since.
// Its failures are then no sign of a broken release.
func (s *Set) FailsAlone(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	t := s.slow[name]
	if t == nil {
		return false
	}

	workedSince := !s.workedAt.Before(t.since)
	return workedSince && time.Since(s.workedAt) < successCounts
}

// Slow returns the slow tenants, first those that have failed most often.
func (s *Set) Slow() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetQuiet()

	return slices.SortedFunc(maps.Keys(s.slow), func(a, b string) int {
		return cmp.Or(cmp.Compare(s.slow[b].failures, s.slow[a].failures), cmp.Compare(a, b))
	})
}

// failedLongAgo reports whether a success now shows that a tenant has recovered. An earlier success
// proves little, because other messages of the tenant may hang right now.
func (s *Set) failedLongAgo(t *tenant) bool { return time.Since(t.failedAt) > 2*s.timeout }

// isQuiet reports whether a tenant has not failed for so long that it is no longer slow.
func (s *Set) isQuiet(t *tenant) bool { return time.Since(t.failedAt) > staysSlow+s.timeout }

// forgetQuiet removes the quiet tenants. It needs s.mu.
func (s *Set) forgetQuiet() {
	maps.DeleteFunc(s.slow, func(_ string, t *tenant) bool { return s.isQuiet(t) })
}
