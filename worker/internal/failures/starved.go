package failures

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// Starved keeps track of the messages whose transactions always lose to other transactions. That costs
// them no attempt, so only Health tells that they make no progress. The zero value is ready for use.
type Starved struct {
	any atomic.Bool // byID has had an entry

	mu     sync.Mutex
	byID   map[string]starvation
	inARow int // messages have given up since another one had a result
}

type starvation struct {
	times int
	err   error
	until time.Time
}

const (
	// Replicas that compete for one row can make a message give up once or twice. That is no problem.
	starvedTimes  = 3
	starvedInARow = 8

	// A report ends this long after the message was due again, because another worker may have it now.
	starvedGrace = time.Minute

	maxStarved = 1000
)

// Add notes that a message has given up, and is tried again after delay.
func (s *Starved) Add(id string, err error, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropExpired()
	if s.byID == nil {
		s.byID = map[string]starvation{}
	}

	s.inARow++
	if old, known := s.byID[id]; known || len(s.byID) < maxStarved {
		s.byID[id] = starvation{times: old.times + 1, err: err, until: time.Now().Add(delay + starvedGrace)}
		s.any.Store(true)
	}
}

// End is called for a message that was applied, or has failed for another reason.
func (s *Starved) End(id string) {
	if !s.any.Load() {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, id)
	s.inARow = 0
}

// Problem returns the error for Health, or nil.
func (s *Starved) Problem() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropExpired()

	var worst starvation
	for _, st := range s.byID {
		if st.times > worst.times {
			worst = st
		}
	}
	if worst.times < starvedTimes && s.inARow < starvedInARow {
		return nil
	}
	return worst.err
}

func (s *Starved) dropExpired() {
	now := time.Now()
	maps.DeleteFunc(s.byID, func(_ string, st starvation) bool { return now.After(st.until) })
}
