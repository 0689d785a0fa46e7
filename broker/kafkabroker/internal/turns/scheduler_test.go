package turns

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const seeds = 72

var (
	errWait    = errors.New("an order has waited too long")
	errFirst   = errors.New("a backlog has waited too long for its first turn")
	errQueued  = errors.New("the queues took too much memory")
	errFetched = errors.New("a fetch took too much memory")
	errOrder   = errors.New("a record was lost, doubled, or delivered while blocked")
	errStarved = errors.New("a partition delivers no more")
	errLeak    = errors.New("the budget is not free at the end")
)

// simulate sends single orders beside backlogs. Meanwhile partitions get stuck and are
// reassigned, and the compression changes. It returns the properties that were violated.
func simulate(seed uint64, m mistake) error {
	random := rand.New(rand.NewPCG(seed, 0))
	w := newWorld(int(seed), m)
	backlogs := slices.Clone(w.logs)
	orders := w.addLog(0)

	beforeFirst := start(w)

	sentAt, longest := 0, 0
	for range 300 {
		if orders.delivered == orders.end {
			orders.end++
			sentAt = w.delivered
		}
		switch l := backlogs[random.IntN(len(backlogs))]; random.IntN(50) {
		case 0:
			w.reassign(l)
		case 1, 2:
			l.queue.Blocked = !l.queue.Blocked
		case 3:
			w.ratio = 26 - w.ratio
		}
		w.receive(1 + random.IntN(w.appetite))
		longest = max(longest, w.delivered-sentAt)
	}

	var errs []error
	atMost := func(err error, got, limit int) {
		if got > limit {
			errs = append(errs, fmt.Errorf("%w: %d (%d partitions, batches of %d × %d bytes)", err, got, len(backlogs), w.perBatch, w.size))
		}
	}
	atMost(errFirst, beforeFirst, 300)
	atMost(errWait, longest, 300)
	atMost(errQueued, w.mostQueued, 72<<20)
	atMost(errFetched, w.mostFetched, 18<<20)
	atMost(errStarved, starved(w, backlogs), 0)
	if w.disordered {
		errs = append(errs, errOrder)
	}

	for _, l := range w.logs {
		l.queue.Close()
	}
	if w.budget.queued.Load() != 0 || w.budget.partitions.Load() != 0 || w.budget.sources.Load() != 0 {
		errs = append(errs, errLeak)
	}
	return errors.Join(errs...)
}

// start returns how many records are delivered until each backlog has had a turn.
func start(w *world) int {
	waits := func(l *log) bool { return l.end > 0 && l.delivered == 0 }
	for i := 0; i < 1000 && slices.ContainsFunc(w.logs, waits); i++ {
		w.receive(w.appetite)
	}
	return w.delivered
}

// starved returns how many partitions don't reach a near end, although none is stuck.
func starved(w *world, logs []*log) (n int) {
	w.buffered = nil
	for _, l := range logs {
		l.queue.Blocked = false
		l.end = l.fetched + 2
	}
	for range 200 {
		w.receive(256)
	}
	for _, l := range logs {
		if l.delivered < l.end {
			n++
		}
	}
	return n
}

func TestBacklogsShareTurnsAndMemory(t *testing.T) {
	t.Parallel()
	for seed := range uint64(seeds) {
		if err := simulate(seed, ""); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

func TestWrongSourcesAreFound(t *testing.T) {
	t.Parallel()
	for m, want := range map[mistake]error{
		neverPauses:  errQueued,
		neverResumes: errStarved,
		neverAwaits:  errFirst,
		neverOrders:  errWait,
		neverStops:   errQueued,
		neverRefuses: errFetched,
		neverCloses:  errOrder,
	} {
		found := false
		for seed := uint64(0); seed < seeds && !found; seed++ {
			found = errors.Is(simulate(seed, m), want)
		}
		if !found {
			t.Errorf("with a source that %s, no seed says that %v", m, want)
		}
	}
}

// filled adds a queue with so many empty records.
func filled(s *Scheduler[int], records int) *Queue[int] {
	q := s.Add(Partition{"t", int32(len(s.queues))})
	for i := range records {
		q.Push(i, 0, true)
	}
	return q
}

// Each key finishes one message in a step, and the worker holds 288.
func TestUnevenKeysAllHaveWork(t *testing.T) {
	t.Parallel()
	keys := []int{1, 1, 1, 1, 2, 2, 2, 2, 2, 3, 3, 4}
	busyKeys := func(tellsUnsettled bool) (busy int) {
		s := NewScheduler[int](new(Budget))
		for range keys {
			filled(s, 2000)
		}
		held, room := make([]int, len(keys)), 288
		for range 300 {
			for ; room > 0; room-- {
				q, _ := s.Next()
				held[q.Partition.Number]++
				q.Unsettled++
			}
			for i, q := range s.queues {
				done := min(keys[i], held[i])
				held[i] -= done
				room += done
				if tellsUnsettled {
					q.Unsettled = held[i]
				}
			}
			busy += room
		}
		return busy / 300
	}
	if right, twin := busyKeys(true), busyKeys(false); right < 20 || twin >= 16 {
		t.Errorf("%d of 24 keys have work, and %d with equal turns; want at least 20, and below 16", right, twin)
	}
}

func TestManyUnsettledDeliveriesDontStarveAPartition(t *testing.T) {
	t.Parallel()
	s := NewScheduler[int](new(Budget))
	filled(s, 1000)
	slow := filled(s, 1000)
	slow.Unsettled = 100
	for range 300 {
		if q, _ := s.Next(); q == slow {
			return
		}
	}
	t.Error("the partition got no turn")
}

func TestAPartitionIsAwaitedOnce(t *testing.T) {
	t.Parallel()
	s := NewScheduler[int](new(Budget))
	q, now := filled(s, 0), time.Now()
	for _, want := range []bool{true, false, false} {
		q.LeftOut(now)
		if s.Awaits(now) != want {
			t.Fatalf("Awaits is not %v", want)
		}
		now = now.Add(longestAwait)
	}
}

// One source after the other fills a queue, and gets stuck.
func TestStuckSourcesShareTheBudget(t *testing.T) {
	t.Parallel()
	var budget Budget
	for i := range 100 {
		q := filled(NewScheduler[int](&budget), 0)
		for !q.PauseIfFull() {
			q.Push(0, 10_000, true)
		}
		if q.bytes < 64<<10 {
			t.Fatalf("source %d got only %d bytes", i, q.bytes)
		}
	}
	if mib := budget.queued.Load() >> 20; mib > 96 {
		t.Errorf("the queues hold %d MiB", mib)
	}
}
