// Package flow decides how many messages a worker holds and runs.
package flow

import (
	"sync"
	"time"
)

// PaceLasts is how long after the last attempt a worker still counts on its pace. After that
// it is idle, or its handlers have become slow.
const PaceLasts = time.Second

// A Pace says how fast the handlers were lately. Its times are averages, except for last.
type Pace struct {
	Message  time.Duration // the time of one message, with its transaction
	Handler  time.Duration // the handler's part of that
	attempt  time.Duration // the time of a whole batch
	overhead time.Duration // the part of that in which no handler runs
	Last     time.Duration // the time of the last attempt
	Fresh    bool          // an attempt has ended within PaceLasts
	Attempts int           // since the pace was last not fresh; 0 before the first
}

// A PaceMeter measures the pace. The prefetch and the size of batches follow it.
type PaceMeter struct {
	mu                                  sync.Mutex
	message, handler, attempt, overhead average
	last                                time.Duration
	attempts                            int
	endedAt                             time.Time
}

// Learn notes an attempt of n messages.
func (m *PaceMeter) Learn(n int, took, inHandlers time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.message.add(max(took/time.Duration(n), time.Microsecond))
	m.handler.add(inHandlers / time.Duration(n))
	m.attempt.add(took)
	m.overhead.add(took - inHandlers)
	now := time.Now()
	if now.Sub(m.endedAt) >= PaceLasts {
		m.attempts = 0
	}
	m.attempts = min(m.attempts+1, prefetchLargest)
	m.last = took
	m.endedAt = now
}

func (m *PaceMeter) Now() Pace {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Pace{
		Message: m.message.value(), Handler: m.handler.value(), attempt: m.attempt.value(), overhead: m.overhead.value(),
		Last: m.last, Fresh: time.Since(m.endedAt) < PaceLasts, Attempts: m.attempts,
	}
}

// An average is a duration's moving average. A new value counts for a quarter.
type average float64

func (a *average) add(d time.Duration) {
	if *a == 0 {
		*a = average(d)
		return
	}
	*a += (average(d) - *a) / 4
}

func (a *average) value() time.Duration { return time.Duration(*a) }
