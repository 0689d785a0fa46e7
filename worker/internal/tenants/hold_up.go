package tenants

import (
	"sync"
	"time"
)

// fewestMessages is the least number of messages that make a hold-up.
const fewestMessages = 8

// holdUpLasts is how long a hold-up is reported after its last failure.
const holdUpLasts = 10 * time.Minute

// A HoldUp notices that slow failures occupy the handlers of a worker without tenants. The zero
// value is ready for concurrent use.
type HoldUp struct {
	mu sync.Mutex

	// These fields describe a series of slow failures, in which other messages had to wait for a handler.
	lastAt     time.Time
	messages   int
	lost       time.Duration // the time that the failures took
	busyBefore time.Duration // Failure.Busy when the series began

	until time.Time // see Lasts
}

// A Failure is an attempt that took long and then failed, while all handlers were in use.
type Failure struct {
	Took  time.Duration
	First bool          // its message has not failed before
	Busy  time.Duration // the time of all attempts of the worker so far, with this one
}

// Add notes a failure, and reports whether a hold-up begins with it. That takes several different
// messages, and three quarters of the handlers' time.
func (h *HoldUp) Add(f Failure) (begins bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	// A pause between two failures ends a series. So does its length, because an hour of healthy
	// work with a few timeouts would hide the beginning of a hold-up.
	now := time.Now()
	if now.Sub(h.lastAt) > 2*f.Took || h.messages >= 2*fewestMessages {
		h.messages = 0
		h.lost = 0
		h.busyBefore = f.Busy - f.Took
	}

	h.lastAt = now
	h.lost += f.Took
	if f.First {
		h.messages++
	}

	busy := f.Busy - h.busyBefore
	if h.messages < fewestMessages || h.lost < busy*3/4 {
		return false
	}

	begins = now.After(h.until)
	h.until = now.Add(holdUpLasts)
	return begins
}

// Lasts reports whether the worker has been held up lately.
func (h *HoldUp) Lasts() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Now().Before(h.until)
}
