package outbox

import (
	"time"
)

// A trouble is a series of failed calls. The pause after each one is longer.
type trouble struct {
	n     int
	until time.Time // when to call again
}

// The pauses of a trouble double from the one to the other.
const (
	minPause = 50 * time.Millisecond
	maxPause = 3 * time.Second
)

// failed counts a failed call, and reports whether it is the first one.
func (t *trouble) failed(now time.Time) (first bool) {
	first = t.n == 0
	t.until = now.Add(min(minPause<<min(t.n, 10), maxPause))
	t.n++
	return first
}
