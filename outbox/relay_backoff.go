package outbox

import (
	"time"
)

// A backoff is a series of failed calls. The pause after each one is longer.
type backoff struct {
	failures int
	until    time.Time // when to call again
}

// The pauses of a backoff double from the one to the other.
const (
	minPause = 50 * time.Millisecond
	maxPause = 3 * time.Second
)

// failed counts a failed call, and reports whether it is the first one.
func (t *backoff) failed(now time.Time) (first bool) {
	first = t.failures == 0
	t.until = now.Add(min(minPause<<min(t.failures, 10), maxPause))
	t.failures++
	return first
}
