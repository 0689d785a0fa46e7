package worker

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// Some brokers take acknowledgements only in order (broker.Capabilities.AckInOrder). One old
// delivery then holds up the acknowledgements of all later ones. That does harm in two ways:
//
//   - An MQTT server sends only a window of unacknowledged messages (broker.Windowed). While the
//     window is full, it keeps some more, and drops the rest. So the worker receives all messages
//     at once, and a delivery is overdue when half a window has arrived behind it.
//   - Kafka and NATS lose nothing. But after a deploy or a crash they deliver all later messages
//     again, and new messages wait behind these duplicates. So a delivery is overdue when many later
//     ones have overtaken it.
//
// overdue.go parks such a delivery, with the deliveries in front of it in its line. If its handler
// is running, a window needs stand_in.go. Otherwise the line is parked when that handler ends.

const (
	// A delivery in a window may wait for windowPace times the size of that window. Handlers that
	// are this quick empty the window as soon as parking would.
	windowPace = 50 * time.Microsecond

	// watchWindowEvery is the pause between two looks at a window that is half full.
	watchWindowEvery = 5 * time.Millisecond

	// Without a window, a delivery is overdue if it is overtakenAge old, and mostOvertaking later
	// deliveries are done. With a large prefetch, twice that prefetch may be done.
	overtakenAge   = 2 * time.Second
	mostOvertaking = 500

	// watchOvertakenEvery is the pause between two looks for such deliveries.
	watchOvertakenEvery = 250 * time.Millisecond
)

// guardsAcks reports whether the worker parks deliveries that hold up acknowledgements. Leases and
// delivery limits have rules of their own.
func (w *Worker) guardsAcks() bool {
	hasOtherRules := w.caps.Lease > 0 || w.caps.MaxAttempts > 0 || w.caps.SenderGivesUp
	return w.caps.AckInOrder && !hasOtherRules && w.mayGiveWay()
}

// guardsWindow reports whether the broker would also drop messages behind such a delivery.
func (w *Worker) guardsWindow() bool { return w.guardsAcks() && w.sourceCan.Windowed != nil }

// watchAcks makes deliveries overdue that hold up acknowledgements, until ctx ends.
func (w *Worker) watchAcks(ctx context.Context) {
	for {
		var old []*job
		var pause time.Duration
		if w.guardsWindow() {
			old = w.relieveWindow()
			pause = watchWindowEvery
		} else {
			old = w.relieveOvertaken()
			pause = watchOvertakenEvery
		}

		if !wait.For(ctx, pause) {
			return
		}

		// Only a new delivery can make another job old enough.
		if len(old) == 0 {
			select {
			case <-w.jobs.grown:
			case <-ctx.Done():
			}
		}
	}
}

// relieveWindow makes the jobs in the older half of the window overdue. It returns the jobs that it
// has looked at.
func (w *Worker) relieveWindow() []*job {
	window := w.sourceCan.Windowed.Window()
	patience := time.Duration(window) * windowPace

	old := w.jobs.notOverdue(max(1, window/2))
	for _, j := range old {
		if time.Since(j.arrived) >= patience {
			w.carryOut(w.queue.makeOverdueUnlessReserved(j))
		}
	}

	if w.fillsWindow(w.jobs.mostBehind()) {
		w.queue.hurry()
	}
	return old
}

// fillsWindow reports whether the window is nearly full, if so many deliveries have arrived behind
// its oldest one.
func (w *Worker) fillsWindow(behind int) bool {
	return behind >= max(1, w.sourceCan.Windowed.Window()*3/4)
}

// relieveOvertaken makes the jobs overdue that many later ones have overtaken. It returns the jobs
// that it has looked at.
func (w *Worker) relieveOvertaken() []*job {
	limit := w.overtakingLimit()
	old := w.jobs.notOverdue(limit)

	// No message is in danger, so this can wait for the end of a pause or an outage.
	if len(old) == 0 || w.heldUp() || w.operatorPause.IsPaused() {
		return old
	}

	for _, j := range w.jobs.overtaken(limit) {
		if time.Since(j.arrived) >= overtakenAge {
			w.carryOut(w.queue.makeOverdue(j))
		}
	}
	return old
}

// parkOvertaken lets a stopping worker park the jobs that many later ones have overtaken. It waits
// for their running handlers, for half of Config.Grace at most, and returns how long that took.
func (w *Worker) parkOvertaken() time.Duration {
	if !w.guardsAcks() || w.guardsWindow() {
		return 0
	}

	began := time.Now()
	for time.Since(began) < w.config.Grace/2 && w.failure.Load() == nil {
		overtaken := slices.DeleteFunc(w.jobs.overtaken(w.overtakingLimit()), func(j *job) bool { return !j.mayBeOverdue() })
		if len(overtaken) == 0 || w.breaker.IsTripped() || w.operatorPause.IsPaused() {
			break
		}

		for _, j := range overtaken {
			w.carryOut(w.queue.makeOverdue(j))
		}
		w.queue.hurry()
		<-time.After(watchOvertakenEvery / 10)
	}
	return time.Since(began)
}

func (w *Worker) overtakingLimit() int { return max(mostOvertaking, 2*w.config.Prefetch) }

// A key stays held for as long as its new messages are parked behind the old ones. A busy key would
// never be free again. So in a window, new messages first wait in the worker, while the parked ones
// are applied.
const (
	heldKeyPatience = 3 * time.Second
	heldKeyPause    = 50 * time.Millisecond
)

// awaitHeldKey keeps a delivery in a window from being parked by itself behind its held key. The
// delivery waits for that key, and is then parked together with its whole line.
func (w *Worker) awaitHeldKey(j *job) (result jobResult, decided bool) {
	parksInBulk := w.guardsWindow() && j.holdsAcks.Load() && !j.storedAlone
	if !parksInBulk || w.breaker.IsTripped() {
		return jobResult{}, false
	}
	if !w.keyIsHeld(j) || !w.ownsID(j) {
		return jobResult{}, false
	}

	if time.Since(j.arrived) < heldKeyPatience {
		now := time.Now()
		w.keys.awaitedAt.Store(&now)
		return jobResult{decision: retryHere(heldKeyPause)}, true
	}
	w.carryOut(w.queue.makeOverdue(w.queue.lastInLine(j)))
	return backToQueue, true
}

// lastInLine returns the last job of the line in which j stands.
func (q *queue) lastInLine(j *job) *job {
	q.mu.Lock()
	defer q.mu.Unlock()

	line := q.lines[j.key]
	for i := len(line) - 1; i > 0; i-- {
		if line[i].mayBeOverdue() && !line[i].isOverdue() {
			return line[i]
		}
	}
	return j
}
