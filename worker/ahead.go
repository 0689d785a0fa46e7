package worker

import (
	"sync/atomic"
	"time"
)

// quickEffect is the longest attempt after which a worker takes effects ahead. Beside a
// longer one the wait for the poller doesn't matter, and another process may be idle.
const quickEffect = time.Second

// A lookahead lets a worker of effects lease more of them than it can run. So a goroutine
// that has finished one finds the next in the queue, and doesn't wait for the poller.
//
// An effect in the queue has nothing but its lease. It has no record of a start or of a
// call, and its timeout hasn't begun. So a crash makes it neither a suspect nor unclear.
type lookahead struct {
	most  int         // 0: the worker takes nothing ahead
	quick atomic.Bool // the last attempt was
}

// mayTakeAhead returns how many effects may wait in the queue. With no more than run, each
// waits for one attempt at most. The lease must cover that attempt and its own. If a pause or
// an outage outlasts the lease, the record of the start keeps two workers apart.
func (w *Worker) mayTakeAhead() int {
	_, planned := w.source.(plannedSource)
	if !planned || w.attempts == nil || w.config.StartTimeout/2 < w.p.Timeout() {
		return 0
	}
	return w.config.Concurrency
}

// learn notes how long an attempt took.
func (l *lookahead) learn(took time.Duration) {
	if l.most > 0 {
		l.quick.Store(took <= quickEffect)
	}
}

// now returns how many effects the worker takes ahead at the moment.
func (l *lookahead) now() int {
	if l.quick.Load() {
		return l.most
	}
	return 0
}
