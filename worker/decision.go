package worker

import (
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/breaker"
)

// A decision says what becomes of a job after an attempt. Worker.carryOut acts on it.
type decision struct {
	action   action
	delay    time.Duration // before the next attempt
	waitHere bool          // with doGiveBack: the delay passes in the worker, not at the broker
	tooLarge bool          // the job waits because the database can't store its message
}

type action uint8

const (
	doQueue       action = iota // the job returns to the queue, as if it had not been tried
	doAcknowledge               // its change is committed, or the database has the message; the job ends
	doGiveBack                  // the broker delivers it again after the delay
	doRetryHere                 // it stays in this worker until the delay has passed
	doDrop                      // its lease is lost, so the broker delivers it again by itself
)

// A parked message has no delivery. For it, acknowledge means only that the worker lets go of it.
var (
	untried     = decision{action: doQueue} // the zero value
	acknowledge = decision{action: doAcknowledge}
	drop        = decision{action: doDrop}
)

func giveBack(delay time.Duration) decision  { return decision{action: doGiveBack, delay: delay} }
func retryHere(delay time.Duration) decision { return decision{action: doRetryHere, delay: delay} }

// A jobResult is the result of an attempt for one job: the decision about the job, and what the
// breaker should learn from it.
type jobResult struct {
	decision
	finding breaker.Finding
	burst   breaker.Burst // in a self-pause, this shortens the wait for the next probe
	outage  error         // if it is set, the breaker trips, and the job returns to the queue
	locked  bool          // an overdue job waits for another transaction; that is no failed try
}

var (
	// stored is the result for a message that the database has: applied, parked, dead or discarded.
	stored = jobResult{decision: acknowledge, finding: breaker.Answered}
	// backToQueue is the result for a job that must not run now. The queue offers it again. If the
	// worker is stopping or the lease is lost, the queue leaves it to the broker instead.
	backToQueue = jobResult{decision: untried}
)
