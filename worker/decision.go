package worker

import (
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/breaker"
)

// A jobResult is the result of one attempt of a job: the decision, and what the
// attempt showed about the database.
type jobResult struct {
	decision
	database breaker.Finding
	burst    breaker.Burst // see breaker.Result
	outage   error         // the gate shuts, and the job stays untried
}

// stored is the verdict about a message that the database has: applied, parked or dead.
var stored = jobResult{decision: acknowledge, database: breaker.Answered}

// A decision says what becomes of a job after an attempt.
type decision struct {
	action   action
	delay    time.Duration // before the next attempt
	waitHere bool          // the delay of doGiveBack passes in the worker
	tooLarge bool          // it waits because the database can't store it
}

type action uint8

const (
	doQueue       action = iota // it was not tried, and waits in the queue
	doAcknowledge               // its change is committed, or the database has stored the message
	doGiveBack                  // the broker delivers it again after the delay
	doRetryHere                 // it stays in this worker until the delay has passed
	doDrop                      // its lease is lost: the broker delivers it again by itself
)

var (
	untried     = decision{action: doQueue}
	acknowledge = decision{action: doAcknowledge}
	drop        = decision{action: doDrop}
)

func giveBack(delay time.Duration) decision { return decision{action: doGiveBack, delay: delay} }

func retryHere(delay time.Duration) decision { return decision{action: doRetryHere, delay: delay} }
