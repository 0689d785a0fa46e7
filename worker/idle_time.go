package worker

import (
	"time"

	"github.com/yekbar-go/yekbar/internal/records/minutes"
)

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
