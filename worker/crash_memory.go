package worker

import (
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/channel"
)

// Most messages that kill a process do so by using up its memory. So it is not enough that no other
// handler runs beside a suspect: large messages that wait in the worker could be the cause too, and
// the suspect would be blamed. Read crash.go first.
//
//   - A redelivery or a parked message may turn out to be a suspect. Until that is known, the worker
//     fetches only up to smallLoad, also for idle handlers. See Worker.limitForSuspects.
//   - If large messages are ready when a suspect is found, they run first. See queue.suspectIsNext.
//   - After it has found a suspect, the worker keeps to smallLoad for carefulFor. Otherwise the next
//     large messages of a backlog would run side by side, and kill the process again.
//
// Messages that came in one fetch with a suspect may still wait beside it.

const (
	// smallLoad is the size of waiting messages that is unlikely to be the cause of a crash, in bytes.
	smallLoad = 4 << 20

	// carefulFor is how long a worker keeps to smallLoad after it has found a suspect.
	carefulFor = 10 * time.Minute
)

// A memoryGuard has the state of this file.
type memoryGuard struct {
	suspectFound atomic.Pointer[time.Time] // when the database last showed that a message is a suspect
	stopped      atomic.Bool               // fetching may be waiting for Worker.clearDoubt
}

func (g *memoryGuard) noteSuspect() {
	now := time.Now()
	g.suspectFound.Store(&now)
}

func (g *memoryGuard) isCareful() bool {
	at := g.suspectFound.Load()
	return at != nil && time.Since(*at) < carefulFor
}

// limitForSuspects returns n, or less if the worker must not fetch n more messages of size bytes
// each. hasNone says that it holds no message from the place where it would fetch: the broker, or
// the database.
func (w *Worker) limitForSuspects(n, size int, hasNone bool) int {
	_, delivered := w.jobs.size()
	room := smallLoad - delivered - w.poller.size()
	if n*size <= room {
		return n
	}

	// Messages that can't be stored may wait for hours, and must not stop all others.
	if w.tooLarge.waiting.Load() > 0 || w.queue.waitingBehindStalled() > 0 {
		return n
	}

	w.memory.stopped.Store(true)
	inDoubt := w.jobs.has((*job).isInDoubt) || w.poller.has((*job).isInDoubt)

	switch {
	case !inDoubt && !w.memory.isCareful():
		w.memory.stopped.Store(false)
		return n
	case room > 0:
		return min(n, max(1, room/size))
	case hasNone && !inDoubt:
		return min(n, 1) // deliveries and parked messages must not keep each other out
	default:
		return 0
	}
}

func (j *job) isInDoubt() bool { return j.inDoubt.Load() }

// clearDoubt notes that a job is no suspect, so that the worker may fetch messages beside it.
func (w *Worker) clearDoubt(j *job) {
	if j.inDoubt.Swap(false) && w.memory.stopped.Load() {
		channel.Signal(w.jobs.freed)
		channel.Signal(w.poller.wake)
	}
}

// freeMemoryFor returns the garbage of earlier handlers to the system, before a large message runs
// in a careful worker. Go would let that garbage grow to the size of the live heap.
func (w *Worker) freeMemoryFor(j *job) {
	if j.size >= smallLoad/4 && w.memory.isCareful() {
		debug.FreeOSMemory()
	}
}

// suspectIsNext reports whether a suspect runs before the jobs that are ready. It needs q.mu.
func (q *queue) suspectIsNext() bool {
	if len(q.suspects) == 0 {
		return false
	}

	// The worker fetches nothing more while it has a suspect and smallLoad, so this wait ends.
	ready := 0
	for _, j := range q.ready {
		ready += j.size
	}
	return ready < smallLoad
}
