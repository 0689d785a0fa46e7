package doctor

import (
	"time"
)

// skewWarning and skewProblem are how far this machine's clock may be from the
// database's. Yekbar uses only the database's clock. But people compare both in
// logs, and the broker's clock must not be far from it either.
const (
	skewWarning = 2 * time.Second
	skewProblem = time.Minute
)

func (e *examination) clock() {
	before := time.Now()
	there, err := e.Now(e.ctx)
	if err != nil {
		e.failed("clock", err)
		return
	}
	roundTrip := time.Since(before)
	e.skew(there.Sub(before.Add(roundTrip/2)).Round(time.Millisecond), roundTrip)
}

// skew judges how far the database's clock is from this machine's. The measured
// skew can be wrong by half of the query's round trip.
func (e *examination) skew(skew, roundTrip time.Duration) {
	const mend = "run NTP on both machines. Yekbar uses only the database's clock, but logs and brokers use others"
	level := OK
	switch size := max(skew, -skew) - roundTrip/2; {
	case size > skewProblem:
		level = Problem
	case size > skewWarning:
		level = Warning
	}
	if level == OK {
		e.ok("clock", "the database's clock is within %v of this machine's", max(skew, -skew, time.Millisecond))
		return
	}
	e.add("clock", level, mend, "the database's clock is %v from this machine's", skew)
}
