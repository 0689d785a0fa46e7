package worker

import (
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/channel"
	"github.com/yekbar-go/yekbar/worker/internal/crash"
)

// A queue decides which jobs may run, and keeps the order of keys. Jobs of one ordering
// key stand in a line. Only the first one is ready, runs, or waits for its next attempt;
// its followers may join its batch. Whatever becomes of it, move deals with them.
//
// A suspect runs while nothing else does. Urgent jobs come before all others, see
// queue_urgent.go.
type queue struct {
	shareKey bool // a batch may contain several jobs of one key

	mu       sync.Mutex
	changed  *sync.Cond
	ready    []*job            // may run at once
	suspects []*job            // may run when nothing else does
	lines    map[string][]*job // by ordering key
	behind   int               // followers that are in no batch
	running  int               // batches
	alone    bool              // the running batch must stay alone
	paused   bool              // an operator has paused the consumer
	closed   bool
	// givenBack has the keys of jobs that went back to the broker; see arriving.
	givenBack map[string]bool

	urgentChanged *sync.Cond
	nearLimit     []*job // must be stored at once
	unstored      int    // urgent jobs that wait or are being stored
	delays        int    // calls of delay that have not ended

	waited   time.Duration // for delays alone, see countWait
	waitedAt time.Time     // when that was last counted
}

// A batch is the jobs that one goroutine tries together. Often it is a single job. The
// jobs of one key follow each other.
type batch struct {
	jobs      []*job
	ahead     *job // was set aside to run next, see next_claim.go
	alone     bool // no other batch runs in this worker
	nearLimit bool // it is one urgent job, and calls no handler
}

func newQueue(shareKey bool) *queue {
	q := &queue{shareKey: shareKey, lines: map[string][]*job{}}
	q.changed, q.urgentChanged = sync.NewCond(&q.mu), sync.NewCond(&q.mu)
	return q
}

// The methods add, finish, retry and close return the jobs that leave the queue or must
// wait. The caller passes them to Worker.carryOut.

// add puts a new job into the queue.
func (q *queue) add(j *job) []*job {
	q.mu.Lock()
	defer q.mu.Unlock()
	if j.key == "" {
		return q.move(j, nil)
	}
	if channel.IsClosed(j.gone) && !j.last { // an earlier job of its key may have been lost with it, and left the line
		j.nearLimit.Store(false)
	}
	line := q.lines[j.key]
	if q.givenBack[j.key] && len(line) == 0 && j.parked == nil && !j.last { // a last delivery would not come again
		j.next = giveBack(0)
	}
	q.lines[j.key] = append(line, j)
	if len(line) == 0 {
		return q.move(j, nil)
	}
	if q.givenBack == nil || j.parked != nil { // otherwise it has arrived earlier
		outdateIfLost(line)
	}
	q.behind++
	if j.nearLimit.Load() {
		return q.hurry(line)
	}
	return nil
}

// take waits for jobs and returns up to n that may run together, or none if the
// queue is closed. The caller must pass the batch to finish.
func (q *queue) take(n int) batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.closed {
		switch {
		case q.halted():
		case len(q.suspects) > 0:
			// No other batch begins, so the suspect soon runs alone.
			if q.running == 0 {
				q.running = 1
				q.alone = true
				return batch{jobs: []*job{pop(&q.suspects)}, alone: true}
			}
		case len(q.ready) > 0:
			q.running++
			return batch{jobs: q.takeReady(n)}
		}
		q.changed.Wait()
	}
	return batch{}
}

// pop removes the first job of a list. It clears the slot, which would keep the payload alive.
func pop(jobs *[]*job) *job {
	j := (*jobs)[0]
	(*jobs)[0] = nil
	*jobs = (*jobs)[1:]
	return j
}

// halted reports whether no batch may begin. It needs q.mu.
func (q *queue) halted() bool { return q.paused || q.alone || q.unstored > 0 || q.delays > 0 }

// takeReady takes up to n ready jobs, each with its followers. It needs q.mu.
func (q *queue) takeReady(n int) (jobs []*job) {
	for len(q.ready) > 0 && len(jobs) < n {
		j := q.ready[0]
		if !j.joinsBatch() && len(jobs) > 0 {
			break
		}
		jobs = append(jobs, pop(&q.ready))
		if !j.joinsBatch() {
			break
		}
		line := q.lines[j.key]
		for i := 1; q.shareKey && i < len(line) && len(jobs) < n && line[i].joinsBatch(); i++ {
			jobs = append(jobs, line[i])
			line[i].before = line[i-1]
			line[i].next = untried
			q.behind--
		}
	}
	return jobs
}

// isNext reports whether every earlier job of j's key in its batch is done. Until then
// nothing may be stored or counted about j.
func (j *job) isNext() bool { return j.before == nil || j.before.next == acknowledge }

// finish ends a batch. Each job's field next says what becomes of it.
func (q *queue) finish(b batch) (out []*job) {
	if b.nearLimit {
		q.delay(handlersWait)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if b.ahead != nil {
		out = q.putBack(b.ahead)
	}
	for _, j := range b.jobs {
		if j.before == nil {
			out = q.move(j, out)
		} else {
			j.before = nil
			q.behind++
		}
	}
	if b.nearLimit {
		q.countWait()
		q.unstored--
		q.urgentChanged.Broadcast()
		q.changed.Broadcast() // there may be no delay whose end does that
		return out
	}
	q.running--
	if b.alone || len(q.suspects) > 0 {
		q.alone = false
		q.changed.Broadcast() // several goroutines may have been woken in vain before
	}
	return out
}

// retry makes a job ready again that has waited for its next attempt.
func (q *queue) retry(j *job) []*job {
	q.mu.Lock()
	defer q.mu.Unlock()
	j.next = untried
	return q.move(j, nil)
}

// move carries out j.next for a job that has no key, or is the first of its line. If
// the job leaves, its followers move up. It appends to out. It needs q.mu.
func (q *queue) move(j *job, out []*job) []*job {
	for {
		switch {
		case j.next == acknowledge:
		case j.lost():
			j.next = drop
		case j.next.action == doGiveBack:
		case q.closed:
			j.next = giveBack(0)
		case j.next.action == doRetryHere:
			return append(out, j)
		case j.nearLimit.Load():
			q.countWait()
			q.nearLimit = append(q.nearLimit, j)
			q.unstored = q.unstored + 1
			q.urgentChanged.Broadcast()
			return out
		default:
			if j.suspicion == crash.Suspect {
				q.suspects = append(q.suspects, j)
			} else {
				q.ready = append(q.ready, j)
			}
			q.changed.Signal()
			return out
		}
		out = append(out, j)
		if j.key == "" {
			return out
		}
		followers := q.lines[j.key][1:]
		if j.next != acknowledge && !mayGoOnWithout(j, followers) {
			for _, f := range followers {
				f.next = giveBack(0)
				if f.lost() {
					f.next = drop
				}
			}
			if q.givenBack != nil {
				q.givenBack[j.key] = true
			}
			out = append(out, followers...)
			q.behind = q.behind - len(followers)
			followers = nil
		}
		if len(followers) == 0 {
			delete(q.lines, j.key)
			return out
		}
		q.lines[j.key][0] = nil // see pop
		q.lines[j.key], j = followers, followers[0]
		q.behind--
	}
}

// idle reports whether nothing is left to do.
func (q *queue) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.running == 0 && len(q.ready) == 0 && q.behind == 0
}

// waitingBehind returns how many jobs wait for another one of their key.
func (q *queue) waitingBehind() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.behind
}

// lineLength returns how many jobs a key has.
func (q *queue) lineLength(key string) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.lines[key])
}

// pause keeps new batches from starting, or allows them again.
func (q *queue) pause(paused bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.paused = paused
	q.changed.Broadcast()
}

// isClosed reports whether close was called.
func (q *queue) isClosed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.closed
}

// close ends take. From now on, a job that would be ready is given back with its
// followers.
func (q *queue) close() (out []*job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	for _, j := range slices.Concat(q.nearLimit, q.suspects, q.ready) {
		out = q.move(j, out)
	}
	q.nearLimit = nil
	q.ready = nil
	q.suspects = nil
	q.changed.Broadcast()
	q.urgentChanged.Broadcast()
	return out
}
