package gather

import "time"

// firstBeat differs between processes, so that the replicas of a service take turns.
var firstBeat = time.Now()

// UntilBeat returns the time until the next beat: more than 0, and at most period. All pauses of
// a process with this period end together, and so do those with a multiple of it.
func UntilBeat(period time.Duration) time.Duration {
	since := time.Since(firstBeat)
	if since < 0 { // virtual time, in which every run must have the same beats
		since = time.Since(time.Unix(0, 0))
	}
	return period - since%period
}
