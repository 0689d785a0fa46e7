package worker

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/worker/internal/channel"
)

// A broker keeps a message until the worker has time for it. The sender of a webhook doesn't: it
// waits a few seconds, and may never send the message again (broker.Capabilities.SenderGivesUp).
//
// So the worker receives all messages of such a source at once, and keeps each one until the
// database has it, even after its lease has ended. A message is overdue if it can't wait for a
// handler any longer. The worker then treats it like a message near a delivery limit: it parks the
// message, due at once, and acknowledges it. But handlers go on meanwhile. See delivery_limit.go
// and overdue_together.go.
//
// The lease is longer than a handler may take. The spare time has three equal parts:
//
//	| wait for a handler | the handler's Timeout | reserve | park the message |
//	                     ^ overdue                         ^ an attempt that still runs is cancelled

const (
	// findOverdueEvery is the pause between two looks for overdue jobs.
	findOverdueEvery = 50 * time.Millisecond

	// overdueAtOnce is how many goroutines park overdue jobs. A job that is stored alone may have to
	// wait for a copy in flight, which must not hold up all others.
	overdueAtOnce = 4
)

// lockedBackoff is the pause between the tries to park an overdue job whose claim is locked. A
// stuck handler can keep that lock for long, and each try occupies a connection.
var lockedBackoff = yekbar.Backoff{Min: inFlightPause, Max: 30 * time.Second}

// keepsMessages reports whether the worker parks the messages whose sender would give them up.
func (w *Worker) keepsMessages() bool { return w.caps.SenderGivesUp && w.mayGiveWay() }

// parksOverdue reports whether jobs can become overdue, here or in overdue_acks.go.
func (w *Worker) parksOverdue() bool { return w.keepsMessages() || w.guardsAcks() }

// sourceCannotWait reports whether messages would be lost if the worker left them with the source.
func (w *Worker) sourceCannotWait() bool { return w.keepsMessages() || w.guardsWindow() }

// servesRequests reports whether each such message must also be answered within a fixed time.
func (w *Worker) servesRequests() bool { return w.keepsMessages() && w.caps.Lease > 0 }

// takesAllMessages reports whether the worker receives messages that it can't start soon.
func (w *Worker) takesAllMessages() bool {
	return w.sourceCannotWait() && !w.operatorPause.StopsReceiving()
}

// watchRefusals makes Health report the senders that the source turns away, until ctx ends.
func (w *Worker) watchRefusals(ctx context.Context) {
	// A broker without a delivery limit just offers the message again.
	if w.sourceCan.Refusing == nil || !w.caps.SenderGivesUp {
		return
	}

	w.sourceCan.Refusing.WatchRefusals(func(why error) {
		if intended := ctx.Err() != nil || w.operatorPause.StopsReceiving(); intended {
			return
		}
		if shouldLog := w.health.Set("refusal", why); shouldLog {
			w.log.Error("a sender was turned away; its message may be lost, unless the sender repeats it", "error", why)
		}
	})
}

// spareTime returns one of the three parts by which the lease exceeds the handler's time.
func (w *Worker) spareTime() time.Duration { return (w.caps.Lease - w.consumer.Timeout()) / 3 }

// mayWait reports whether a job would still be in time after waiting for delay in the worker.
func (w *Worker) mayWait(j *job, delay time.Duration) bool {
	if !j.kept.Load() {
		return !j.isOverdue()
	}

	senderIsGone := channel.IsClosed(j.leaseLost)
	if j.isOverdue() || senderIsGone || w.operatorPause.IsPaused() {
		return false
	}
	return w.caps.Lease == 0 || time.Since(j.arrived)+delay < w.spareTime()
}

// lastMoment returns a channel that fires when the attempt of a job must end, so that the job is
// parked within its lease. It returns nil if there is no such moment.
func (w *Worker) lastMoment(j *job) <-chan time.Time {
	if !j.kept.Load() || w.caps.Lease == 0 {
		return nil
	}
	return time.After(time.Until(j.arrived.Add(w.caps.Lease - w.spareTime())))
}

// watchOverdue looks for overdue jobs until ctx ends. It rests while the worker has no deliveries.
func (w *Worker) watchOverdue(ctx context.Context) {
	for wait.For(ctx, findOverdueEvery) {
		jobs := w.jobs.all()
		w.findOverdue(jobs)

		if len(jobs) == 0 {
			select {
			case <-w.jobs.filled:
			case <-ctx.Done():
			}
		}
	}
}

// findOverdue makes those jobs overdue that can't wait any longer.
func (w *Worker) findOverdue(jobs []*job) {
	for _, j := range jobs {
		// A job whose key is held will be parked in any case, which costs far less in bulk.
		joinsItsKey := j.kept.Load() && w.keyIsHeld(j)
		if joinsItsKey || !w.mayWait(j, 0) {
			w.carryOut(w.queue.makeOverdueUnlessReserved(j))
		}
	}
}

// makeAllOverdue parks all deliveries that wait, because the worker is full or is stopping.
func (w *Worker) makeAllOverdue() {
	for _, j := range w.jobs.all() {
		w.carryOut(w.queue.makeOverdue(j))
	}
}

// makeOverdue passes a job to takeNearLimit, after the jobs in front of it in its line. If an
// attempt has the job, that happens when the attempt ends without having stored it. The caller
// passes the result to Worker.carryOut.
func (q *queue) makeOverdue(j *job) []*job {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.endWait(j)
}

// makeOverdueUnlessReserved is makeOverdue for callers that will look at the job again.
func (q *queue) makeOverdueUnlessReserved(j *job) []*job {
	q.mu.Lock()
	defer q.mu.Unlock()

	if time.Since(j.reservedAt) < reservationLasts {
		return nil
	}
	return q.endWait(j)
}

// endWait does the work of makeOverdue. It needs q.mu.
func (q *queue) endWait(j *job) []*job {
	if !j.mayBeOverdue() || j.isOverdue() {
		return nil
	}

	// The job may not stand in a line, or not yet.
	jobs := []*job{j}
	if i := slices.Index(q.lines[j.key], j); i >= 0 {
		jobs = slices.Clone(q.lines[j.key][:i+1])
	}

	markOverdue(jobs)
	return q.storeFirst(jobs)
}

// markOverdue ends the wait of those jobs that can be overdue. It needs the queue's lock.
func markOverdue(jobs []*job) {
	for _, j := range jobs {
		// isOverdue would not do here, because an attempt may make the job ordinary at any moment.
		if j.mayBeOverdue() && !channel.IsClosed(j.overdue) {
			close(j.overdue)
		}
	}
}

func (j *job) mayBeOverdue() bool { return j.kept.Load() || j.holdsAcks.Load() }

// isOverdue reports whether the job must be parked at once.
func (j *job) isOverdue() bool { return j.mayBeOverdue() && channel.IsClosed(j.overdue) }

// waitEnd returns a channel that is closed when the job must stop waiting for a handler.
func (j *job) waitEnd() <-chan struct{} {
	if j.kept.Load() || (j.inWindow && j.holdsAcks.Load()) {
		return j.overdue
	}
	return j.leaseEnd()
}

// awaitClaim lets an overdue job wait, because another transaction has its claim. That transaction
// may roll back, so the worker keeps the job for as long as this takes.
func (j *job) awaitClaim() jobResult {
	j.timesLocked++
	return jobResult{decision: retryHere(lockedBackoff.Pause(j.timesLocked)), locked: true}
}
