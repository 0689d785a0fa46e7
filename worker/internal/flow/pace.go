package flow

import (
	"sync"
	"time"
)

// PaceLasts is how long after the last attempt a worker still counts on its pace. After that
// it is idle, or its handlers have become slow.
const PaceLasts = time.Second

// A Pace says how fast the handlers were lately. Its times are moving averages, except for Last.
type Pace struct {
	Message  time.Duration // the time of one message, with its transaction
	Handler  time.Duration // the handler's part of Message
	attempt  time.Duration // the time of a whole batch
	overhead time.Duration // the part of attempt in which no handler runs

	Last     time.Duration // the time of the last attempt
	Fresh    bool          // an attempt has ended within PaceLasts
	Attempts int           // how many attempts have ended without a gap of PaceLasts; 0 before the first
}

// A PaceMeter measures the pace. The prefetch and the size of batches follow it. The zero value is
// ready for concurrent use.
type PaceMeter struct {
	mu      sync.Mutex
	endedAt time.Time // the end of the last attempt

	// Pace explains these fields.
	message  average
	handler  average
	attempt  average
	overhead average
	last     time.Duration
	attempts int
}

// Learn notes how long an attempt took, and how much of that time its handlers ran.
func (m *PaceMeter) Learn(messages int, took, inHandlers time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()

	// The time of a message must not be zero, because the prefetch rule divides by it.
	m.message.add(max(took/time.Duration(messages), time.Microsecond))
	m.handler.add(inHandlers / time.Duration(messages))
	m.attempt.add(took)
	m.overhead.add(took - inHandlers)

	// The prefetch grows by one with each attempt, so a count beyond its limit is of no use.
	now := time.Now()
	if now.Sub(m.endedAt) >= PaceLasts {
		m.attempts = 0
	}
	m.attempts = min(m.attempts+1, prefetchLargest)

	m.last = took
	m.endedAt = now
}

// Now returns the present pace.
func (m *PaceMeter) Now() Pace {
	m.mu.Lock()
	defer m.mu.Unlock()

	return Pace{
		Message:  m.message.value(),
		Handler:  m.handler.value(),
		attempt:  m.attempt.value(),
		overhead: m.overhead.value(),
		Last:     m.last,
		Fresh:    time.Since(m.endedAt) < PaceLasts,
		Attempts: m.attempts,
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
