package turns

import (
	"slices"
	"time"
)

// A Queue has the records of one partition that are fetched and not delivered.
type Queue[T any] struct {
	Partition Partition
	// Unsettled is how many deliveries of the partition are unsettled. The caller updates it.
	Unsettled int
	// Blocked is set by the caller while the partition must not deliver.
	Blocked bool

	scheduler *Scheduler[T]
	records   []sized[T]
	bytes     int
	excess    int // by how many bytes the last record exceeded the share
	paused    bool
	lastTurn  int64 // Scheduler.taken after its last record; 0 if it had no turn yet

	moreAtBroker bool
	behind       bool      // as the budget has counted it
	awaitedUntil time.Time // see LeftOut
}

type sized[T any] struct {
	record T
	bytes  int
}

// Push adds a record with size bytes of content. more says whether the broker has later ones.
func (q *Queue[T]) Push(record T, size int, more bool) {
	size += RecordOverhead
	q.records = append(q.records, sized[T]{record, size})
	q.moreAtBroker = more
	q.awaitedUntil = time.Time{}
	q.account(size)
	q.excess = min(size, max(0, q.bytes-q.scheduler.budget.share()))
}

// LeftOut notes that the broker has records of the partition, but a fetch had no room for
// them. If the partition was not behind before, the others wait for it. Their queues then fill
// and pause, which makes room in the next fetches.
func (q *Queue[T]) LeftOut(now time.Time) {
	if !q.behind {
		q.awaitedUntil = now.Add(longestAwait)
	}
	q.moreAtBroker = true
	q.account(0)
}

// PauseIfFull reports whether the caller must pause the partition now. It stays paused until
// [Scheduler.Resume] returns it.
func (q *Queue[T]) PauseIfFull() bool {
	hasRoom := !q.Blocked && q.bytes < q.scheduler.budget.share()
	if q.paused || hasRoom {
		return false
	}
	q.paused = true
	return true
}

// Paused reports whether the partition is paused, or was when its queue was closed.
func (q *Queue[T]) Paused() bool { return q.paused }

// IsIdle reports whether the queue has no records, and is not paused.
func (q *Queue[T]) IsIdle() bool { return len(q.records) == 0 && !q.paused }

// Close drops the records, and gives the share back. It may be called again.
func (q *Queue[T]) Close() {
	q.records = nil
	q.moreAtBroker = false
	q.account(-q.bytes)

	s := q.scheduler
	s.queues = slices.DeleteFunc(s.queues, func(other *Queue[T]) bool { return other == q })
}

func (q *Queue[T]) canDeliver() bool { return len(q.records) > 0 && !q.Blocked }

// mayPass reports whether the queue can deliver, and has light traffic.
func (q *Queue[T]) mayPass() bool {
	return q.canDeliver() && !q.moreAtBroker && len(q.records)+q.Unsettled <= lightTraffic
}

func (q *Queue[T]) pop() T {
	first := q.records[0]
	q.records[0] = sized[T]{}
	q.records = q.records[1:]
	if len(q.records) == 0 {
		q.records = nil // frees the array
	}

	q.excess = max(0, q.excess-first.bytes)
	q.account(-first.bytes)
	return first.record
}

// account tells the budget that the queue has grown by some bytes, and whether it is behind.
func (q *Queue[T]) account(bytes int) {
	q.bytes += bytes
	q.scheduler.budget.queued.Add(int64(bytes))

	behind := len(q.records) > 0 || q.moreAtBroker
	switch {
	case behind && !q.behind:
		q.scheduler.countBehind(1)
	case !behind && q.behind:
		q.scheduler.countBehind(-1)
	}
	q.behind = behind
}
