package worker

import (
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
)

// This is the queue's part of delivery_limit.go. An urgent job keeps its place in the line
// of its key. But it waits for no suspect, no free handler and no operator's pause.

// takeNearLimit is take for urgent jobs.
func (q *queue) takeNearLimit() batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.nearLimit) == 0 {
		if q.closed {
			return batch{}
		}
		q.urgentChanged.Wait()
	}
	return batch{jobs: []*job{pop(&q.nearLimit)}, nearLimit: true}
}

// hurry makes the jobs in front of an urgent one urgent too, because they must be stored
// first. Outdated ones stay lost: the broker has begun the key anew. It returns what move
// does, and needs q.mu.
func (q *queue) hurry(line []*job) []*job {
	for _, j := range line {
		j.nearLimit.Store(!j.outdated)
	}
	for _, waiting := range []*[]*job{&q.ready, &q.suspects} {
		if i := slices.Index(*waiting, line[0]); i >= 0 {
			*waiting = slices.Delete(*waiting, i, i+1)
			return q.move(line[0], nil)
		}
	}
	return nil // the first one runs, waits for its next attempt, or was urgent before
}

// delay keeps all but urgent batches from beginning, for a pause or until end is called.
// It does nothing if they have waited for too long.
func (q *queue) delay(pause yekbar.Backoff) (end func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.countWait()
	if q.waited > longestWait {
		return func() {}
	}
	q.delays++
	over := func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.countWait()
		q.delays--
		if q.delays == 0 {
			q.changed.Broadcast()
		}
	}
	t := time.AfterFunc(pause.Pause(1), over)
	return func() {
		if t.Stop() {
			over()
		}
	}
}

// countWait adds the time in which only delays have kept handlers waiting, and takes off a
// share of all other time. Call it before q.delays or q.unstored changes. It needs q.mu.
func (q *queue) countWait() {
	now := time.Now()
	if passed := now.Sub(q.waitedAt); q.delays > 0 && q.unstored == 0 {
		q.waited += passed
	} else {
		q.waited = max(0, q.waited-passed/waitShare)
	}
	q.waitedAt = now
}

// awaitNearLimit waits until the urgent jobs are stored, at most for d.
func (q *queue) awaitNearLimit(d time.Duration) {
	over := false
	q.mu.Lock()
	defer q.mu.Unlock()
	defer time.AfterFunc(d, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		over = true
		q.urgentChanged.Broadcast()
	}).Stop()
	for q.unstored > 0 && !over && !q.closed {
		q.urgentChanged.Wait()
	}
}
