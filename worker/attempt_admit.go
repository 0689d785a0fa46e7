package worker

import (
	"slices"

	"github.com/yekbar-go/yekbar"
)

// enter waits until the attempt may be made. It returns false if the worker is
// stopping, if a single job has lost its lease, or if the gate turns the jobs away.
//
// Another limit belongs here too, because room sees only new deliveries, not parked or
// repeated ones.
func (a *attempt) enter() (ok bool) {
	var lost <-chan struct{}
	if len(a.jobs) == 1 {
		lost = a.jobs[0].leaseEnd()
	}
	a.connected = a.w.connections.Enter(a.w.stopping, lost)
	if a.connected {
		mayLeave := slices.ContainsFunc(a.jobs, (*job).mayLeave)
		a.probing, ok = a.w.breaker.Enter(a.w.stopping, lost, mayLeave)
	}
	if !ok && a.w.breaker.TurnsAway() {
		for _, j := range a.jobs {
			if j.mayLeave() {
				j.next = toOthers
			}
		}
	}
	return ok && a.takeConnection(lost)
}

// admit chooses the jobs that the consumer gets, and reports whether there are any. The
// others stay untried, unless check decides about them.
func (a *attempt) admit() bool {
	jobs := a.jobs
	if a.probing {
		jobs = jobs[:1]
	}
	for _, j := range jobs {
		if a.w.deploy.MayBeRenamed() {
			a.w.deploy.WarnIfRenamed(a.ctx, j.storedClaim())
		}
		switch {
		case j.lost():
			continue
		case j.isNext():
			v, decided := a.check(j)
			if err := j.identityFailure(); err != nil && !decided { // the checks need the ID, so the consumer must not find one now
				v, decided = a.failed(j, j.withAdvice(err)), true
			}
			if decided {
				if !a.decide(j, v) {
					return false
				}
				continue
			}
		case len(a.tried) == 0 || a.tried[len(a.tried)-1] != j.before, a.w.keyIsHeld(j), a.w.mayBeTooOld(j):
			continue
		}
		a.tried = append(a.tried, j)
	}
	return len(a.tried) > 0
}

// check decides about a job whose handler must not run, or not yet.
func (a *attempt) check(j *job) (v jobResult, decided bool) {
	w, ctx := a.w, a.ctx
	// A last delivery is parked even under a former name, and moves later: out of order is better than lost.
	if mustPark := j.last && j.nearLimit.Load() && !j.claimed; !mustPark {
		if v, decided := w.checkName(ctx, j); decided {
			return v, true
		}
	}
	switch {
	case j.undecodable != nil:
		return w.setAside(ctx, j, yekbar.ReasonUndecodable, j.undecodable, yekbar.Attempts{Failed: j.deliveries()}), true
	case j.claimed: // the consumer finds a duplicate or a conflict
		j.claimed = false
		return jobResult{}, false
	}
	if v, decided := w.setAsideIfTooOld(ctx, j); decided { // first: nobody asks that of a parked message
		return v, true
	}
	if j.nearLimit.Load() && j.id() != "" {
		if v, decided := w.parkNearLimit(ctx, j); decided {
			return v, true
		}
		return w.checkName(ctx, j) // a rename may take the claim that was found
	}
	if w.operatorPause.IsPaused() {
		return jobResult{}, true
	}
	if v, decided := w.parkBehindKey(ctx, j); decided {
		return v, true
	}
	if v, decided := w.setAsideIfStuck(ctx, j); decided {
		return v, true
	}
	if v, decided := a.limitSlowTenant(j); decided {
		return v, true
	}
	if v, decided := w.awaitTurn(ctx, j); decided {
		return v, true
	}
	if v, decided := a.confirmLease(j); decided {
		return v, true
	}
	return a.recordStart(j)
}
