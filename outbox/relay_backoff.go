package outbox

import "time"

// A backoff counts calls that failed in a row, and lengthens the pause after each failure.
type backoff struct {
	failures int
	until    time.Time // when to call again
}

// The pause of a backoff doubles from minPause to maxPause.
const (
	minPause = 50 * time.Millisecond
	maxPause = 3 * time.Second
)

// failed counts a failed call, and reports whether it is the first failure.
func (b *backoff) failed(now time.Time) (first bool) {
	doublings := min(b.failures, 10)
	b.until = now.Add(min(minPause<<doublings, maxPause))
	b.failures++
	return b.failures == 1
}
