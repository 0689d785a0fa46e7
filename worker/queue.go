package worker

import (
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/crash"
)

// A queue decides which jobs may run, and keeps the order of keys. A job enters with add. A
// handler's goroutine gets it from take, and returns it with finish.
//
// The jobs of one ordering key stand in a line. Only the first job of a line is ready, runs, or
// waits for its next attempt. The others are its followers, which may join its batch. Whatever
// becomes of the first job, move deals with the followers.
//
// A suspect runs while nothing else does. Jobs near the broker's delivery limit come before all
// others; see queue_near_limit.go.
//
// The queue does no I/O. The methods add, finish, retry and close return the jobs that leave the
// queue or must wait for a retry. The caller passes these jobs to Worker.carryOut.
type queue struct {
	shareKey bool // a batch may contain several jobs of one key

	mu       sync.Mutex
	changed  *sync.Cond        // wakes take
	ready    []*job            // jobs that may run at once
	suspects []*job            // jobs that may run when nothing else does
	lines    map[string][]*job // by ordering key
	stalled  map[string]bool   // keys whose first job waits for a retry, and can't be parked
	behind   int               // how many followers are in no batch
	running  int               // how many batches of take are not finished
	alone    bool              // the running batch must stay alone
	paused   bool              // an operator has paused the consumer
	closed   bool

	// givenBack has the keys of the jobs that went back to the broker while new jobs were
	// arriving. It is nil at other times; see arriving.
	givenBack map[string]bool

	// The state of queue_near_limit.go.
	nearLimitChanged *sync.Cond    // wakes takeNearLimit and awaitNearLimit
	nearLimit        []*job        // jobs that must be stored at once
	storing          int           // how many batches of takeNearLimit are not finished
	halting          int           // how many jobs keep handlers waiting until they are stored
	delays           int           // how many calls of delayHandlers have not ended
	delayedFor       time.Duration // how long only delays have kept handlers waiting
	delayCountedAt   time.Time     // when countDelay last updated delayedFor

	// The state of overdue_together.go.
	overdue      []*job      // jobs that must be stored at once, and may share a transaction
	togetherSize int         // the most jobs of the next such batch
	gathering    bool        // such a batch runs, or the pause after it does
	gatherTimer  *time.Timer // ends that pause
	hurried      bool        // the next such batch can't wait for the pause
}

// A batch has the jobs that one goroutine tries together. Often it is a single job. The jobs of
// one key follow each other.
type batch struct {
	jobs      []*job
	ahead     *job // the job that is reserved to run next; see next_claim.go
	alone     bool // no other batch runs in this worker
	nearLimit bool // the batch is only stored, and calls no handler
	halts     bool // no handler begins until it is finished

	replaced bool // other jobs have taken the places of these; see stand_in.go

	// Only for overdue jobs; see overdue_together.go.
	together      bool // they are parked in one transaction
	takenAt       time.Time
	full          bool // further jobs didn't fit
	parkingFailed bool // one of the jobs may have made that transaction fail
}

func newQueue(shareKey bool) *queue {
	q := &queue{shareKey: shareKey, lines: map[string][]*job{}, stalled: map[string]bool{}, togetherSize: mostTogether}
	q.changed = sync.NewCond(&q.mu)
	q.nearLimitChanged = sync.NewCond(&q.mu)
	return q
}

// isRunning reports whether a batch of take is not finished.
func (q *queue) isRunning() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.running > 0
}

// add puts a new job into the queue.
func (q *queue) add(j *job) []*job {
	q.mu.Lock()
	defer q.mu.Unlock()

	if j.key == "" {
		return q.move(j, nil)
	}

	q.preventOvertaking(j)
	inFront := q.lines[j.key]
	q.lines[j.key] = append(inFront, j)
	if len(inFront) == 0 {
		return q.move(j, nil)
	}

	// Only a loss before the job was received counts. If arriving has announced the job, it has
	// checked the line at that time.
	announced := q.givenBack != nil && j.parked == nil
	if !announced {
		markLineIfLost(inFront)
	}

	q.behind++
	if j.isOverdue() {
		markOverdue(inFront)
	}
	if j.nearLimit.Load() {
		return q.storeFirst(inFront)
	}
	return nil
}

// take waits for jobs, and returns up to n that may run together. The caller must pass the batch
// to finish. If the queue is closed, the batch is empty.
func (q *queue) take(n int) batch {
	q.mu.Lock()
	defer q.mu.Unlock()

	for !q.closed && !q.canBegin() {
		q.changed.Wait()
	}
	if q.closed {
		return batch{}
	}

	q.running++
	if q.suspectIsNext() {
		q.alone = true
		return batch{jobs: []*job{popJob(&q.suspects)}, alone: true}
	}
	return batch{jobs: q.takeReady(n)}
}

// canBegin reports whether there is a batch that may begin now. It needs q.mu.
func (q *queue) canBegin() bool {
	if q.halted() {
		return false
	}

	// While a suspect waits, no other batch begins. So the suspect soon runs alone.
	if q.suspectIsNext() {
		return q.running == 0
	}
	return len(q.ready) > 0
}

// halted reports whether no batch may begin. It needs q.mu.
func (q *queue) halted() bool {
	waitsForNearLimit := q.halting > 0 || q.delays > 0
	return q.paused || q.alone || waitsForNearLimit
}

// takeReady takes ready jobs with their followers, up to n in all. It needs q.mu.
func (q *queue) takeReady(n int) (jobs []*job) {
	for len(q.ready) > 0 && len(jobs) < n {
		j := q.ready[0]
		if !j.joinsBatch() && len(jobs) > 0 {
			break
		}

		jobs = append(jobs, popJob(&q.ready))
		if !j.joinsBatch() {
			break
		}
		if q.shareKey {
			jobs = q.appendFollowers(jobs, j.key, 1, n)
		}
	}
	return jobs
}

// appendFollowers adds the followers of a key to a batch, from a place in their line on, until the
// batch has n jobs. They keep their places in the line. It needs q.mu.
func (q *queue) appendFollowers(jobs []*job, key string, from, n int) []*job {
	line := q.lines[key]
	for i := from; i < len(line) && len(jobs) < n; i++ {
		follower := line[i]
		if !follower.joinsBatch() {
			break
		}

		jobs = append(jobs, follower)
		q.follow(follower, line[i-1])
	}
	return jobs
}

// follow notes that a follower has joined the batch of the previous job of its key. It needs q.mu.
func (q *queue) follow(follower, previous *job) {
	follower.previous = previous
	follower.decision = untried
	q.behind--
}

// previousIsDone reports whether every earlier job of j's key in its batch is done. Until then
// nothing may be stored or counted about j.
func (j *job) previousIsDone() bool {
	// A duplicate or an ignored message is done even while the jobs in front of it are not.
	for earlier := j.previous; earlier != nil; earlier = earlier.previous {
		if earlier.decision != acknowledge {
			return false
		}
	}
	return true
}

// finish ends a batch. The decision of each job says what becomes of that job.
func (q *queue) finish(b batch) (out []*job) {
	// More messages near the delivery limit may be on their way.
	if b.halts {
		q.delayHandlers(handlersWait)
	}

	q.mu.Lock()
	defer q.mu.Unlock()

	if b.ahead != nil {
		out = q.putBack(b.ahead)
	}

	// Only the first job of each line is passed to move, which goes on with its followers.
	overdueBefore := len(q.overdue)
	for _, j := range b.jobs {
		if b.replaced {
			break
		}
		if j.previous == nil {
			out = q.move(j, out)
		} else {
			j.previous = nil
			q.behind++
		}
	}

	if b.together {
		q.finishTogether(b, overdueBefore)
	}
	if b.nearLimit {
		q.finishNearLimit(b)
		return out
	}

	// While a suspect waited or ran, several goroutines may have been woken in vain. So all of
	// them are woken now.
	q.running--
	if b.alone || len(q.suspects) > 0 {
		q.alone = false
		q.changed.Broadcast()
	}
	return out
}

// retry makes a job ready again after it has waited for its next attempt.
func (q *queue) retry(j *job) []*job {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.stalled, j.key)
	j.decision = untried
	return q.move(j, nil)
}

// move carries out j.decision for a job that has no key, or is the first of its line. If the job
// leaves the queue, move goes on with the next job of the line. It appends the jobs for
// Worker.carryOut to out. It needs q.mu.
func (q *queue) move(j *job, out []*job) []*job {
	for q.decideToLeave(j) {
		out = append(out, j)
		if j.key == "" {
			return out
		}

		// If the job goes back to the broker, its followers must not overtake it.
		followers := q.lines[j.key][1:]
		if j.decision != acknowledge && !keepFollowers(j, followers) {
			q.giveBackFollowers(j.key, followers)
			out = append(out, followers...)
			followers = nil
		}
		if len(followers) == 0 {
			delete(q.lines, j.key)
			return out
		}

		// The first follower moves up. The old slot would keep the payload alive.
		q.lines[j.key][0] = nil
		q.lines[j.key] = followers
		q.behind--
		j = followers[0]
	}

	// The job stays, and keeps its place in the line.
	switch {
	case j.decision.action == doRetryHere:
		if j.key != "" && j.cannotBeParked() {
			q.stalled[j.key] = true
		}
		out = append(out, j)
	case j.nearLimit.Load():
		q.addNearLimit(j)
	case j.suspicion == crash.Suspect:
		q.suspects = append(q.suspects, j)
		q.changed.Signal()
	default:
		q.ready = append(q.ready, j)
		q.changed.Signal()
	}
	return out
}

// decideToLeave reports whether a job leaves the queue. It changes j.decision if a lost lease or a
// closed queue forces the job to leave. It needs q.mu.
func (q *queue) decideToLeave(j *job) bool {
	switch {
	case j.decision == acknowledge:
		return true
	case j.lost():
		j.decision = drop
		return true
	case j.decision.action == doGiveBack:
		return true
	case q.closed:
		j.decision = giveBack(0)
		return true
	default:
		return false
	}
}

// giveBackFollowers decides that the followers of a key go back to the broker. It needs q.mu.
func (q *queue) giveBackFollowers(key string, followers []*job) {
	for _, follower := range followers {
		if follower.lost() {
			follower.decision = drop
		} else {
			follower.decision = giveBack(0)
		}
	}
	q.behind -= len(followers)

	// Jobs of the key that are still arriving must go back too.
	if q.givenBack != nil {
		q.givenBack[key] = true
	}
}

// lengthen adds followers to a batch whose jobs all have one key, until it has n jobs.
func (q *queue) lengthen(b *batch, n int) {
	last := b.jobs[len(b.jobs)-1]
	if b.nearLimit || len(b.jobs) >= n || last.previous == nil || last.key != b.jobs[0].key {
		return
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	b.jobs = q.appendFollowers(b.jobs, last.key, len(b.jobs), n)
}

// setPaused keeps new batches from starting, or allows them again.
func (q *queue) setPaused(paused bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.paused = paused
	q.changed.Broadcast()
}

// close ends all calls of take. From now on, a job that would be ready is given back with its
// followers.
func (q *queue) close() (out []*job) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.closed = true
	for _, j := range slices.Concat(q.nearLimit, q.overdue, q.suspects, q.ready) {
		out = q.move(j, out)
	}
	q.nearLimit = nil
	q.overdue = nil
	q.ready = nil
	q.suspects = nil

	q.changed.Broadcast()
	q.nearLimitChanged.Broadcast()
	return out
}

// demand returns how many handlers run, or could begin now.
func (q *queue) demand() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.running + len(q.ready)
}

func (q *queue) isClosed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.closed
}

// idle reports whether no job runs, is ready, or waits behind another job.
func (q *queue) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.running == 0 && len(q.ready) == 0 && q.behind == 0
}

// waitingBehind returns how many jobs wait for an earlier job of their key.
func (q *queue) waitingBehind() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.behind
}

// waitingBehindStalled returns how many jobs wait for an earlier one that can't be parked.
func (q *queue) waitingBehindStalled() (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for key := range q.stalled {
		n += len(q.lines[key]) - 1
	}
	return n
}

// lineLength returns how many jobs a key has.
func (q *queue) lineLength(key string) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.lines[key])
}

// popJob removes the first job of a list. It clears the slot, which would keep the payload alive.
func popJob(jobs *[]*job) *job {
	j := (*jobs)[0]
	(*jobs)[0] = nil
	*jobs = (*jobs)[1:]
	return j
}

// moveJobToFront makes jobs[i] the first job. The others keep their order.
func moveJobToFront(jobs []*job, i int) {
	j := jobs[i]
	copy(jobs[1:], jobs[:i])
	jobs[0] = j
}
