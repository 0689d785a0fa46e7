package worker

import (
	"sync"
	"time"
)

// paceLasts is how long after the last attempt a worker still counts on its pace. After that
// it is idle, or its handlers have become slow.
const paceLasts = time.Second

// A pace says how fast the handlers were lately. Its times are averages, except for last.
type pace struct {
	message  time.Duration // the time of one message, with its transaction
	handler  time.Duration // the handler's part of that
	attempt  time.Duration // the time of a whole batch
	overhead time.Duration // the part of that in which no handler runs
	last     time.Duration // the time of the last attempt
	fresh    bool          // an attempt has ended within paceLasts
	attempts int           // since the pace was last not fresh; 0 before the first
}

// A paceMeter measures the pace. The prefetch and the size of batches follow it.
type paceMeter struct {
	mu                                  sync.Mutex
	message, handler, attempt, overhead average
	last                                time.Duration
	attempts                            int
	endedAt                             time.Time
}

// learn notes an attempt of n messages.
func (m *paceMeter) learn(n int, took, inHandlers time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.message.add(max(took/time.Duration(n), time.Microsecond))
	m.handler.add(inHandlers / time.Duration(n))
	m.attempt.add(took)
	m.overhead.add(took - inHandlers)
	now := time.Now()
	if now.Sub(m.endedAt) >= paceLasts {
		m.attempts = 0
	}
	m.attempts = min(m.attempts+1, prefetchLargest)
	m.last = took
	m.endedAt = now
}

func (m *paceMeter) now() pace {
	m.mu.Lock()
	defer m.mu.Unlock()
	return pace{
		message: m.message.value(), handler: m.handler.value(), attempt: m.attempt.value(), overhead: m.overhead.value(),
		last: m.last, fresh: time.Since(m.endedAt) < paceLasts, attempts: m.attempts,
	}
}

// load returns the facts for the prefetchRule.
func (w *Worker) load() load {
	l := load{
		pace: w.pace.now(), batch: w.batchSize.now(),
		behind: w.queue.waitingBehind(), tooLarge: int(w.tooLarge.waiting.Load()), retrying: int(w.retrying.Load()),
	}
	l.held, l.bytes = w.jobs.size()
	return l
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
