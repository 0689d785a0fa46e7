package turns

import (
	"slices"
	"time"
)

const (
	// turnLength is how many records a partition delivers in a row. With single records, each
	// commit would name all partitions, and Kafka writes a record for each of them.
	turnLength = 8
	// overdueAfter is after how many records of other partitions a partition goes first,
	// however many of its deliveries are unsettled.
	overdueAfter = 200
	// lightTraffic is the most records, queued or unsettled, of a partition with light traffic.
	lightTraffic = 32
	// longestAwait limits the wait for a partition that was left out. Its broker may have failed.
	longestAwait = time.Second
)

// A Scheduler lets the queues of one source take turns. It and its queues are not safe for
// concurrent use.
type Scheduler[T any] struct {
	budget *Budget
	queues []*Queue[T]
	behind int   // how many of the queues are behind
	taken  int64 // how many records Next has returned

	current *Queue[T] // has the turn
	left    int       // how many more records it may deliver
	passed  int       // records of partitions with light traffic since the last ordinary turn
}

// NewScheduler returns a scheduler without queues.
func NewScheduler[T any](b *Budget) *Scheduler[T] {
	return &Scheduler[T]{budget: b}
}

// Add returns a new queue, which the caller must close.
func (s *Scheduler[T]) Add(p Partition) *Queue[T] {
	q := &Queue[T]{Partition: p, scheduler: s}
	s.queues = append(s.queues, q)
	return q
}

// Next removes the next record from its queue. The queue is nil if none can deliver.
func (s *Scheduler[T]) Next() (q *Queue[T], record T) {
	if s.left == 0 || !s.current.canDeliver() {
		s.beginTurn()
	}
	if s.current == nil {
		return nil, record
	}

	s.left--
	s.taken++
	s.current.lastTurn = s.taken
	return s.current, s.current.pop()
}

// Awaits reports whether deliveries should wait for the next fetch; see [Queue.LeftOut].
func (s *Scheduler[T]) Awaits(now time.Time) bool {
	awaited := func(q *Queue[T]) bool { return !q.paused && now.Before(q.awaitedUntil) }
	return slices.ContainsFunc(s.queues, awaited) && !s.Overfull()
}

// Overfull reports whether the caller must deliver records before it pushes more. Each queue
// can exceed its share by one record, which adds up if records are large.
func (s *Scheduler[T]) Overfull() bool {
	if s.budget.queued.Load() < queueBytes/3 {
		return false
	}

	excess := 0
	for _, q := range s.queues {
		if q.canDeliver() { // a stuck partition must not stop the others
			excess += q.excess
		}
	}
	return excess > s.budget.fetchShare()
}

// Resume returns the paused partitions that have room again, by topic. The caller must resume
// them. batch is the size of the producers' batches in memory.
func (s *Scheduler[T]) Resume(batch int) map[string][]int32 {
	// The rest of a queue must last until the next fetch arrives. But Kafka sends whole batches,
	// and what doesn't fit is fetched again. So large batches wait for more room.
	share := s.budget.share()
	low := share / 2
	if batch > low {
		low = share / 4
	}

	resumed := map[string][]int32{}
	for _, q := range s.queues {
		if q.paused && !q.Blocked && q.bytes <= low {
			q.paused = false
			resumed[q.Partition.Topic] = append(resumed[q.Partition.Topic], q.Partition.Number)
		}
	}
	return resumed
}

// beginTurn chooses the queue that delivers next.
func (s *Scheduler[T]) beginTurn() {
	// A partition with light traffic must not wait for a whole round of long backlogs. Between
	// two ordinary turns, such partitions share one more.
	if s.passed < turnLength {
		s.current = s.first((*Queue[T]).mayPass)
		if s.current != nil {
			s.passed++
			s.left = 1
			return
		}
	}

	s.passed = 0
	s.current = s.first((*Queue[T]).canDeliver)
	switch {
	case s.current == nil:
		s.left = 0
	case s.current.lastTurn == 0:
		s.left = 1 // after an assignment, all partitions wait for their first turn
	default:
		s.left = turnLength
	}
}

// first returns the eligible queue that goes before all others, or nil.
func (s *Scheduler[T]) first(eligible func(*Queue[T]) bool) (best *Queue[T]) {
	for _, q := range s.queues {
		if eligible(q) && (best == nil || s.goesBefore(q, best)) {
			best = q
		}
	}
	return best
}

// goesBefore prefers the partition with fewer unsettled deliveries. With equal turns, a
// partition with a single key would fill the worker with messages that wait for each other,
// while handlers are idle.
func (s *Scheduler[T]) goesBefore(a, b *Queue[T]) bool {
	overdue := s.taken-min(a.lastTurn, b.lastTurn) >= overdueAfter
	if overdue || a.Unsettled == b.Unsettled {
		return a.lastTurn < b.lastTurn
	}
	return a.Unsettled < b.Unsettled
}

// countBehind changes the number of partitions that are behind.
func (s *Scheduler[T]) countBehind(change int) {
	if s.behind == 0 {
		s.budget.sources.Add(1)
	}
	s.behind += change
	s.budget.partitions.Add(int64(change))
	if s.behind == 0 {
		s.budget.sources.Add(-1)
	}
}
