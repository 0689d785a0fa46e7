package worker

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/worker/internal/channel"
)

// jobSet has all deliveries that are not settled yet.
type jobSet struct {
	freed chan struct{} // gets a value when a job is removed

	mu    sync.Mutex
	jobs  map[*job]int // with the number of its arrival
	added int
	bytes int // of all jobs
	rests idleTime
}

func newJobSet() *jobSet {
	return &jobSet{freed: make(chan struct{}, 1), jobs: map[*job]int{}}
}

func (s *jobSet) add(j *job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.jobs) == 0 {
		s.rests.endRest()
	}
	s.added++
	s.bytes += j.size
	s.jobs[j] = s.added
}

func (s *jobSet) remove(j *job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.jobs, j)
	s.bytes -= j.size
	if len(s.jobs) == 0 {
		s.rests.emptyAt = time.Now()
	}
	channel.Signal(s.freed)
}

func (s *jobSet) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.jobs)
}

// size returns the number of jobs, and their bytes.
func (s *jobSet) size() (n, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.jobs), s.bytes
}

// all returns the jobs, the oldest first.
func (s *jobSet) all() []*job {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Keys(s.jobs), func(a, b *job) int { return s.jobs[a] - s.jobs[b] })
}

// mostlyIdle reports whether the set was empty for most of the last period. A call ends the
// period if that is long enough.
func (s *jobSet) mostlyIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.rests.began) < minutes.Every/2 {
		return s.rests.mostly
	}
	if len(s.jobs) == 0 {
		s.rests.endRest()
	}

	now := time.Now()
	mostly := s.rests.idle > now.Sub(s.rests.began)/2
	s.rests = idleTime{began: now, emptyAt: now, mostly: mostly}
	return mostly
}

// shortestRest is the shortest time without a message that counts as idle. A quick worker with a
// backlog is empty again and again, while the next messages are on their way.
const shortestRest = 20 * time.Millisecond

// idleTime measures for how much of a period a worker has no message. The jobSet's lock guards it.
type idleTime struct {
	began   time.Time // of the period
	emptyAt time.Time // when the last message left, or else began
	idle    time.Duration
	mostly  bool // in the period before
}

// endRest is called while the worker is still empty.
func (t *idleTime) endRest() {
	if rest := time.Since(t.emptyAt); rest >= shortestRest && !t.began.IsZero() {
		t.idle += rest
	}
}
