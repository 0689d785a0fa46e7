package worker

import (
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
)

// This file is the queue's part of delivery_limit.go. A job near the broker's delivery limit keeps
// its place in the line of its key. But it doesn't wait for a suspect, for a free handler, or for
// the end of an operator's pause.

const (
	// Delays may keep handlers waiting for handlerDelayBudget in all. After that, each further
	// second of delay needs handlerDelayRecovery seconds without one. So delays then take only a
	// tenth of the time. Otherwise a trickle of jobs near the limit would stop all handlers.
	handlerDelayBudget   = 30 * time.Second
	handlerDelayRecovery = 9
)

// addNearLimit offers a job to takeNearLimit. It needs q.mu.
func (q *queue) addNearLimit(j *job) {
	// A crash would use up one of the job's last deliveries, so no handler begins until it is stored.
	// Handlers don't wait for a job that is only overdue: under overload there always is one.
	j.halts = j.fewDeliveriesLeft || !j.isOverdue()
	if j.halts {
		q.countDelay()
		q.halting++
	}

	if j.parksTogether() {
		q.overdue = append(q.overdue, j)
	} else {
		q.nearLimit = append(q.nearLimit, j)
	}
	q.nearLimitChanged.Broadcast()
}

// storeFirst treats the jobs in front of a job near the limit as near the limit too, because they
// must be stored before it. It returns jobs for Worker.carryOut, and needs q.mu.
func (q *queue) storeFirst(inFront []*job) []*job {
	// The jobs of a lost line stay lost, because the broker has begun the key anew.
	for _, j := range inFront {
		// A job that can't be parked may as well go on holding up acknowledgements.
		isOrdinary := j.ackedInOrder && !j.holdsAcks.Load()
		j.nearLimit.Store(!j.lineWasLost && !isOrdinary)
	}

	// The first job must no longer wait for a handler. If it is in neither list, it runs, waits
	// for its next attempt, or was near the limit before.
	first := inFront[0]
	for _, waiting := range []*[]*job{&q.ready, &q.suspects} {
		if i := slices.Index(*waiting, first); i >= 0 {
			*waiting = slices.Delete(*waiting, i, i+1)
			return q.move(first, nil)
		}
	}
	return nil
}

// takeNearLimit is like take, but waits for one job near the limit, or for overdue jobs.
func (q *queue) takeNearLimit() batch {
	q.mu.Lock()
	defer q.mu.Unlock()

	for !q.closed {
		if len(q.overdue) > 0 && !q.gathering {
			q.storing++
			return q.takeTogether()
		}
		if len(q.nearLimit) > 0 {
			q.storing++
			j := popJob(&q.nearLimit)
			return batch{jobs: []*job{j}, nearLimit: true, halts: j.halts}
		}
		q.nearLimitChanged.Wait()
	}
	return batch{}
}

// finishNearLimit notes that a batch of takeNearLimit has ended. It needs q.mu.
func (q *queue) finishNearLimit(b batch) {
	q.storing--
	q.nearLimitChanged.Broadcast()
	if !b.halts {
		return
	}

	q.countDelay()
	q.halting--

	// Usually the end of a delay wakes the handlers, but there may be no delay.
	q.changed.Broadcast()
}

// isHalting reports whether handlers wait for jobs near the limit.
func (q *queue) isHalting() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.halting > 0
}

// awaitNearLimit waits until the jobs near the limit are stored, or until the timeout has passed.
func (q *queue) awaitNearLimit(timeout time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()

	timedOut := false
	timer := time.AfterFunc(timeout, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		timedOut = true
		q.nearLimitChanged.Broadcast()
	})
	defer timer.Stop()

	for q.storing+len(q.nearLimit)+len(q.overdue) > 0 {
		if timedOut || q.closed {
			return
		}
		q.nearLimitChanged.Wait()
	}
}

// delayHandlers keeps handlers from beginning, for a pause or until end is called. Jobs near the limit are
// still stored. It does nothing while handlerDelayBudget is used up.
func (q *queue) delayHandlers(pause yekbar.Backoff) (end func()) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.countDelay()
	if q.delayedFor > handlerDelayBudget {
		return func() {}
	}

	q.delays++
	timer := time.AfterFunc(pause.Pause(1), q.endDelay)
	return func() {
		if timer.Stop() {
			q.endDelay()
		}
	}
}

func (q *queue) endDelay() {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.countDelay()
	q.delays--
	if q.delays == 0 {
		q.changed.Broadcast()
	}
}

// countDelay brings q.delayedFor up to date. It adds the time in which only delays have kept
// handlers waiting, and takes off a share of all other time. Call it before q.delays or
// q.halting changes. It needs q.mu.
func (q *queue) countDelay() {
	now := time.Now()
	passed := now.Sub(q.delayCountedAt)
	q.delayCountedAt = now

	if q.delays > 0 && q.halting == 0 {
		q.delayedFor += passed
	} else {
		q.delayedFor = max(0, q.delayedFor-passed/handlerDelayRecovery)
	}
}
