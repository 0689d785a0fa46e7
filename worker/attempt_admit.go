package worker

import (
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// enter waits until the attempt may begin: for the limit of handlers, for the breaker, and for a
// database connection. It returns false if the worker is stopping, if the only job has lost its
// lease, if the first job is overdue, or if the breaker turns the jobs away.
//
// A new limit on attempts belongs here. Worker.room limits only new deliveries, and doesn't see
// parked messages or retries.
func (a *attempt) enter() (ok bool) {
	w := a.w
	if a.onlyParks() {
		return true
	}

	var waitEnd <-chan struct{}
	if first := a.jobs[0]; len(a.jobs) == 1 || first.kept.Load() || first.inWindow {
		waitEnd = first.waitEnd()
	}

	a.connected = w.connections.Enter(w.stopping, waitEnd)
	if a.connected {
		mayLeave := slices.ContainsFunc(a.jobs, (*job).mayLeave)
		a.probing, ok = w.breaker.Enter(w.stopping, waitEnd, mayLeave)
	}
	if ok {
		return a.takeConnection(waitEnd)
	}

	// In a long outage the worker leaves its deliveries to other processes; see give_back.go.
	if w.breaker.TurnsAway() {
		for _, j := range a.jobs {
			if j.mayLeave() {
				j.decision = giveToOthers
			}
		}
	}
	return false
}

// onlyParks reports whether the attempt stores overdue jobs. That can't wait for
// anything, not even in a self-pause.
func (a *attempt) onlyParks() bool { return a.nearLimit && a.w.parksOverdue() }

// admit puts the jobs that the consumer gets into a.tried, and reports whether to call it. The
// other jobs return to the queue, unless check decides otherwise.
func (a *attempt) admit() bool {
	if a.together {
		return a.parkTogether()
	}

	jobs := a.jobs
	if a.probing {
		jobs = jobs[:1]
	}

	for _, j := range jobs {
		if j.lost() {
			continue
		}
		if !j.previousIsDone() {
			if a.mayFollow(j) {
				a.tried = append(a.tried, j)
			}
			continue
		}

		result, decided := a.check(j)
		if !decided {
			result, decided = a.checkIdentity(j)
		}
		if !decided {
			a.tried = append(a.tried, j)
			continue
		}

		a.decide(j, result)
		if result.outage != nil {
			return false
		}
	}
	return len(a.tried) > 0
}

// mayFollow reports whether j may share a transaction with the previous job of its ordering key.
// A job that may have to be parked or set aside can't: nothing may be stored about it until the
// previous job is done.
func (a *attempt) mayFollow(j *job) bool {
	previousIsAdmitted := len(a.tried) > 0 && a.tried[len(a.tried)-1] == j.previous
	if !previousIsAdmitted {
		return false
	}

	mayBeStored := a.w.keyIsHeld(j) || a.w.mayBeTooOld(j) || a.w.tenants.IsSlow(j.tenant)
	return !mayBeStored
}

// check looks for a reason why a job's handler must not run, or not yet. If it finds one, decided
// is true, and result says what becomes of the job. Otherwise the consumer gets the job. Each
// step below answers in the same way.
func (a *attempt) check(j *job) (result jobResult, decided bool) {
	w := a.w
	ctx := a.ctx

	// A job may become overdue just as its attempt begins. Parking it here would occupy a handler.
	if j.isOverdue() && !a.nearLimit {
		return backToQueue, true
	}

	// After a rename, nothing should be stored under the former name. The exception is a message
	// that the broker won't deliver again. It is parked, and moves to the new name later, because
	// out of order is better than lost.
	mustPark := j.lastDelivery && j.nearLimit.Load() && !j.claimed
	if !mustPark {
		if result, decided := w.checkName(ctx, j); decided {
			return result, true
		}
	}

	if j.undecodable != nil {
		attempts := storage.Attempts{Failed: j.deliveries()}
		return w.setAside(ctx, j, yekbar.ReasonUndecodable, j.undecodable, attempts), true
	}

	// The last attempt could not store the message, because its ID has a claim. The consumer
	// finds out whether it is a duplicate or a conflict.
	if j.claimed {
		j.claimed = false
		return jobResult{}, false
	}

	// The age comes before all steps that may park the message, because nobody checks the age of
	// a parked message.
	if result, decided := w.setAsideIfTooOld(ctx, j); decided {
		return result, true
	}

	if j.nearLimit.Load() && j.id() != "" {
		if result, decided := w.parkNearLimit(ctx, j); decided {
			return result, true
		}
		// The message needs no parking, usually because it has a claim. But a rename may move
		// that claim before the consumer looks for it.
		return w.checkName(ctx, j)
	}

	// An overdue message without an ID can't be parked. The consumer refuses it without calling the
	// handler, so it becomes dead even in a pause.
	if a.onlyParks() && j.id() == "" {
		return jobResult{}, false
	}

	// Jobs near the limit may have come while this one waited for its connection. They need it first.
	mustGiveWay := w.parksOverdue() && w.queue.isHalting()
	if w.operatorPause.IsPaused() || mustGiveWay {
		return backToQueue, true
	}
	if result, decided := w.endDueStandIn(ctx, j); decided {
		return result, true
	}
	if result, decided := w.awaitHeldKey(j); decided {
		return result, true
	}
	if result, decided := w.parkBehindKey(ctx, j); decided {
		return result, true
	}
	if result, decided := w.setAsideIfStuck(ctx, j); decided {
		return result, true
	}
	if result, decided := a.limitSlowTenant(j); decided {
		return result, true
	}

	// An effect needs a turn of its rate limit, and a lease that is still its own.
	if result, decided := w.awaitRateLimit(ctx, j); decided {
		return result, true
	}
	if result, decided := a.confirmLease(j); decided {
		return result, true
	}

	// This step is the last, because a recorded start without an end counts as a crash.
	if result, decided := a.recordStart(j); decided {
		return result, true
	}

	if !j.suspicion.IsSuspect() {
		w.clearDoubt(j)
	}
	w.freeMemoryFor(j)
	return jobResult{}, false
}

// checkIdentity fails a job if a function of the user, such as Config.ID, has failed during check.
// The steps that need the ID were skipped then. The consumer would call that function again,
// might get an ID, and would apply a message that was never checked.
func (a *attempt) checkIdentity(j *job) (result jobResult, decided bool) {
	err := j.identityFailure()
	if err == nil {
		return jobResult{}, false
	}
	return a.failed(j, j.withAdvice(err)), true
}
