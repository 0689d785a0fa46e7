package yekbar

import (
	"math/rand/v2"
	"time"
)

// A Backoff limits the number of tries and says how long to wait between them.
type Backoff struct {
	Tries int           // including the first one; 1 means no retry
	Min   time.Duration // pause after the first failure
	Max   time.Duration // longest pause
}

// Pause returns the pause after the given number of failures. It doubles with each
// failure, from Min to Max. A random part of up to a half is then taken off, so
// that clients which failed together don't try again together.
func (b Backoff) Pause(failures int) time.Duration {
	full := b.Min
	for i := 1; i < failures && full < b.Max; i++ {
		full *= 2
	}
	full = min(full, b.Max)
	if full <= 0 {
		return 0
	}

	half := full / 2
	return half + rand.N(half+1)
}
