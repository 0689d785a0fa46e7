package worker

import (
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// Under overload, jobs become overdue all the time. Parking each in a transaction of its own costs
// more than applying it, and would leave the handlers no connection. So the worker parks many
// overdue jobs together, and only one such batch at a time.
//
// A job that needs anything else is stored alone, like a job near the delivery limit.

const (
	// mostTogether and mostBytesTogether limit the jobs of one transaction.
	mostTogether      = 512
	mostBytesTogether = 2 << 20

	// togetherWait is how long that transaction waits for a copy in flight.
	togetherWait = 250 * time.Millisecond

	// After a failure, the next batch has only one part in togetherParts of the jobs. Each success
	// doubles the size again. So the job that causes the failures soon has a batch of its own.
	togetherParts = 4

	// After a batch, further jobs gather for gatherFactor times as long as the batch has taken, up
	// to longestGathering. So parking uses its connection for only a part of the time.
	gatherFactor     = 4
	longestGathering = 200 * time.Millisecond
)

// parkTogether is admit for a batch of overdue jobs. It parks those without a claim. The consumer
// gets the duplicates and the ignored messages, for which it calls no handler.
func (a *attempt) parkTogether() (callConsumer bool) {
	w := a.w
	first := a.jobs[0]
	if result, decided := w.checkName(a.ctx, first); decided {
		for _, j := range a.jobs {
			j.storedAlone = w.operatorPause.IsForRename()
		}
		a.decide(first, result)
		return false
	}

	jobs, wanted := a.chooseToPark()
	claims, err := a.parkAll(wanted)
	switch {
	case request.IsOutage(err) && !errors.Is(err, yekbar.ErrInFlight):
		a.decide(first, jobResult{outage: err})
		return false
	case errors.Is(err, yekbar.ErrInFlight) && w.usesStandIns() && slices.ContainsFunc(wanted, lacksStandIn):
		// The error doesn't say whose claim is locked, and the window would fill during a search.
		for _, j := range wanted {
			j.useStandIn(nil)
		}
		w.queue.hurry()
		return false
	case err != nil:
		// The error is reported if it comes again, when its job is stored alone.
		a.parkingFailed = true
		first.storedAlone = len(a.jobs) == 1
		return false
	}

	for _, j := range jobs {
		claim := claims[j]
		switch {
		case claim.Fresh, j.standIn != nil && claim.State != "":
			a.decide(j, stored)
		case messageids.IsIgnored(claim.Result):
			j.storedAlone = true // only the consumer knows whether it replaces that claim
		default:
			a.tried = append(a.tried, j)
		}
	}
	return len(a.tried) > 0
}

func lacksStandIn(j *job) bool { return j.standIn == nil }

// chooseToPark returns the jobs that this attempt can deal with. wanted has those of them that the
// consumer doesn't ignore.
func (a *attempt) chooseToPark() (jobs, wanted []*job) {
	chosen := map[*job]bool{}
	ids := map[string]bool{}

	for _, j := range a.jobs {
		// A job must not be parked before an earlier job of its key, or before its own copy.
		mustWait := (j.previous != nil && !chosen[j.previous]) || ids[j.id()]
		if mustWait || j.lost() {
			continue
		}

		// An overdue job without an ID becomes a dead letter, and a suspect loses the count of its
		// crashes. Neither is needed if the broker can wait.
		parkingHarms := j.id() == "" || j.suspicion.IsSuspect()
		if parkingHarms && !a.w.sourceCannotWait() {
			j.becomeOrdinary()
			continue
		}

		// A job gets a stand-in only after its age was checked.
		if j.id() == "" || (j.standIn == nil && a.w.mayBeTooOld(j)) {
			j.storedAlone = true
			continue
		}

		// A claim that was locked just now would probably make the whole batch fail.
		if j.timesAwaited > 0 && a.w.usesStandIns() {
			j.useStandIn(nil)
		}

		chosen[j] = true
		ids[j.id()] = true
		jobs = append(jobs, j)
		if !a.w.ignores(j) {
			wanted = append(wanted, j)
		}
	}
	return jobs, wanted
}

// parkAll parks those of the jobs that have no claim, and returns the database's answer for each.
func (a *attempt) parkAll(jobs []*job) (map[*job]yekbar.Claimed, error) {
	w := a.w
	messages := make([]*yekbar.HeldMessage, len(jobs))
	for i, j := range jobs {
		messages[i] = w.parkedMessage(j, w.reasonToPark(j), j.pauseLeft())
		if j.standIn != nil {
			j.standIn.disguise(messages[i])
		}
	}

	ctx, cancel := request.Detached(a.ctx)
	defer cancel()
	began := time.Now()
	answers, err := w.store.ParkAll(ctx, messages, togetherWait)
	if err != nil {
		return nil, err
	}

	claims := map[*job]yekbar.Claimed{}
	for i, j := range jobs {
		claims[j] = answers[i]

		// The claim of a stand-in is the job's own, even if the answer to its write was lost.
		if j.standIn != nil {
			w.standIns.add(j.standIn)
		} else if !answers[i].Fresh {
			continue
		}

		// Later messages of the ordering key stand behind this job, and so find the key held.
		if messages[i].Ordered {
			w.keys.held.Add(j.message.OrderingKey)
		}
		w.noteHeld(messages[i], began)
		w.noteParked(j)
	}
	return claims, nil
}

// reasonToPark returns the reason with which a job near the limit, or an overdue job, is parked.
func (w *Worker) reasonToPark(j *job) string {
	switch {
	case j.isOverdue() && !j.fewDeliveriesLeft && w.keyIsHeld(j):
		return yekbar.ReasonBehindKey
	case j.ackedInOrder:
		return yekbar.ReasonMadeWay
	default:
		return yekbar.ReasonNearLimit
	}
}

// parksTogether reports whether the job may be parked in a batch.
func (j *job) parksTogether() bool { return j.isOverdue() && !j.storedAlone }

// takeTogether takes overdue jobs, with their overdue followers. It needs q.mu.
func (q *queue) takeTogether() batch {
	b := batch{nearLimit: true, together: true, takenAt: time.Now()}
	bytes := 0
	add := func(j *job) (added bool) {
		fits := len(b.jobs) < q.togetherSize && bytes+j.size <= mostBytesTogether
		if len(b.jobs) > 0 && !fits {
			b.full = true
			return false
		}
		b.jobs = append(b.jobs, j)
		bytes += j.size
		return true
	}

	for len(q.overdue) > 0 && add(q.overdue[0]) {
		line := q.lines[popJob(&q.overdue).key]
		for i := 1; i < len(line) && line[i].parksTogether() && add(line[i]); i++ {
			q.follow(line[i], line[i-1])
		}
	}

	q.gathering = true
	q.hurried = false
	return b
}

// finishTogether prepares the batch that follows b. The jobs of b that have come back stand in
// q.overdue from the index cameBack on. It needs q.mu.
func (q *queue) finishTogether(b batch, cameBack int) {
	// These jobs are the oldest, and may include the cause of a failure.
	q.overdue = slices.Concat(q.overdue[cameBack:], q.overdue[:cameBack])

	if b.parkingFailed {
		q.togetherSize = max(1, len(b.jobs)/togetherParts)
	} else {
		q.togetherSize = min(2*q.togetherSize, mostTogether)
	}

	pause := min(gatherFactor*time.Since(b.takenAt), longestGathering)
	if b.full || b.parkingFailed || q.hurried {
		pause = 0
	}
	q.gatherTimer = time.AfterFunc(pause, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.gathering = false
		q.nearLimitChanged.Broadcast()
	})
}

// hurry lets the next batch of overdue jobs begin without a pause.
func (q *queue) hurry() {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.hurried = true
	if q.gatherTimer != nil && q.gatherTimer.Stop() {
		q.gathering = false
		q.nearLimitChanged.Broadcast()
	}
}
