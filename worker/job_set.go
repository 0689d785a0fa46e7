package worker

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/worker/internal/channel"
)

// A jobSet has all deliveries that are not settled yet, whether they wait, run or are being
// acknowledged. The jobs of parked messages are in the poller instead.
type jobSet struct {
	freed  chan struct{} // gets a value when there may be room for more deliveries
	filled chan struct{} // gets a value when the set is no longer empty
	grown  chan struct{} // gets a value when a job is added

	mu    sync.Mutex
	jobs  map[*job]struct{}
	added int // how many jobs were ever added
	bytes int // the size of all jobs together
	most  int // the largest number of jobs that the set has had
	idle  idleTime
}

func newJobSet() *jobSet {
	return &jobSet{
		freed:  make(chan struct{}, 1),
		filled: make(chan struct{}, 1),
		grown:  make(chan struct{}, 1),
		jobs:   map[*job]struct{}{},
	}
}

func (s *jobSet) add(j *job) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if len(s.jobs) == 0 {
		s.idle.countUntilNow()
		channel.Signal(s.filled)
	}

	s.added++
	s.bytes += j.size
	j.number = s.added
	s.jobs[j] = struct{}{}
	s.most = max(s.most, len(s.jobs))
	channel.Signal(s.grown)
}

// replace gives the place of a job to another job of the same delivery.
func (s *jobSet) replace(j, successor *job) {
	s.mu.Lock()
	defer s.mu.Unlock()

	delete(s.jobs, j)
	s.bytes += successor.size - j.size
	successor.number = j.number
	s.jobs[successor] = struct{}{}
}

func (s *jobSet) remove(j *job) {
	s.mu.Lock()
	defer s.mu.Unlock()

	delete(s.jobs, j)
	s.bytes -= j.size

	if len(s.jobs) == 0 {
		s.idle.emptySince = time.Now()
	}
	channel.Signal(s.freed)
}

func (s *jobSet) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.jobs)
}

// wantsMore reports whether a handler is free, and the broker would have sent a further message if it
// had one. waited is the time since the worker has asked for it.
func (s *jobSet) wantsMore(handlers int, waited time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	// A source that passes one message at a time leaves a short gap after each, even with a backlog.
	if min(handlers, s.most) <= 1 {
		return len(s.jobs) == 0 && waited >= shortestIdleTime
	}

	// A broker may limit the deliveries that are not settled, but that limit is at least s.most.
	return len(s.jobs) < min(handlers, s.most)
}

// lastNumber returns the number of the newest job, whether it is settled or not.
func (s *jobSet) lastNumber() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.added
}

// size returns the number of jobs, and their bytes.
func (s *jobSet) size() (n, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.jobs), s.bytes
}

// has reports whether a job matches.
func (s *jobSet) has(matches func(*job) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	for j := range s.jobs {
		if matches(j) {
			return true
		}
	}
	return false
}

// all returns the jobs, the oldest first.
func (s *jobSet) all() []*job {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Keys(s.jobs), byArrival)
}

func byArrival(a, b *job) int { return a.number - b.number }

// behind returns how many deliveries have arrived after a job, whether they are settled or not.
func (s *jobSet) behind(j *job) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.added - j.number
}

// mostBehind is behind for the oldest job.
func (s *jobSet) mostBehind() (most int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for j := range s.jobs {
		most = max(most, s.added-j.number)
	}
	return most
}

// notOverdue returns the jobs that can still become overdue, and have at least so many deliveries
// behind them. The oldest comes first.
func (s *jobSet) notOverdue(behind int) (jobs []*job) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for j := range s.jobs {
		if s.added-j.number >= behind && j.mayBeOverdue() && !j.isOverdue() {
			jobs = append(jobs, j)
		}
	}
	slices.SortFunc(jobs, byArrival)
	return jobs
}

// overtaken returns the jobs behind which at least n deliveries are settled, the oldest first.
func (s *jobSet) overtaken(n int) []*job {
	s.mu.Lock()
	defer s.mu.Unlock()

	jobs := slices.SortedFunc(maps.Keys(s.jobs), byArrival)
	for i, j := range jobs {
		unsettledBehind := len(jobs) - 1 - i
		if s.added-j.number-unsettledBehind < n {
			return jobs[:i]
		}
	}
	return jobs
}

// mostlyIdle reports whether the set was empty for most of the last period. A call ends the
// current period and begins the next, unless the period is still too short.
func (s *jobSet) mostlyIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	if time.Since(s.idle.periodBegan) < minutes.Every/2 {
		return s.idle.wasMostlyIdle
	}

	if len(s.jobs) == 0 {
		s.idle.countUntilNow()
	}

	now := time.Now()
	mostlyIdle := s.idle.total > now.Sub(s.idle.periodBegan)/2
	s.idle = idleTime{periodBegan: now, emptySince: now, wasMostlyIdle: mostlyIdle}
	return mostlyIdle
}

// shortestIdleTime is the shortest time without a message that counts as idle. A quick worker with
// a backlog is empty again and again, while the next messages are on their way.
const shortestIdleTime = 20 * time.Millisecond

// idleTime measures for how much of a period a worker has no message. The jobSet's lock guards it.
type idleTime struct {
	periodBegan   time.Time     // zero before the first call of mostlyIdle
	emptySince    time.Time     // when the last message left, or else when the period began
	total         time.Duration // the idle time of this period so far
	wasMostlyIdle bool          // the result of the period before
}

// countUntilNow adds the time since the set became empty. The set must still be empty.
func (t *idleTime) countUntilNow() {
	emptyFor := time.Since(t.emptySince)
	if emptyFor >= shortestIdleTime && !t.periodBegan.IsZero() {
		t.total += emptyFor
	}
}
