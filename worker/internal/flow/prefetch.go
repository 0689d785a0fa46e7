package flow

import (
	"time"
)

// This file decides how much a worker may hold, without I/O. A worker holds only what it can
// start soon: the rest stays with the broker, for other processes.

const (
	// The default prefetch grows while handlers are fast, because a few large requests cost
	// the broker and the worker less than many small ones. It grows to the messages that the
	// worker handles in prefetchTime, and to prefetchLargest at most.
	prefetchTime    = 200 * time.Millisecond
	prefetchLargest = 256
	// SlowMessage is the time of a message from which on nothing is fetched ahead by default.
	SlowMessage = time.Second
	// behindFactor limits the deliveries that wait behind another one of their ordering key,
	// as a multiple of Config.Prefetch.
	behindFactor = 8
)

const (
	// prefetchBytes is how many bytes of deliveries a worker fetches ahead. Beyond
	// that it fetches only one for each handler that has nothing to do.
	prefetchBytes = 32 << 20
	// maxHeldBytes is where that ends too, if most of the deliveries are waiting.
	maxHeldBytes = 64 << 20
	// maxUnstorableBytes takes its place while messages are too large for the database. They
	// can wait nowhere else, and a few of them must not stop all others.
	maxUnstorableBytes = 1 << 30
	// FirstSize is the size that deliveries are assumed to have before the first one.
	FirstSize = prefetchBytes / prefetchLargest
)

// Limits has settings of worker.Config, with their defaults.
type Limits struct {
	Handlers int // Config.Concurrency
	Batch    int
	Adaptive bool // Config.Batch is worker.Adaptive
	Prefetch int
}

// A PrefetchRule is the part of the configuration that says how much a worker may hold.
type PrefetchRule struct {
	Limits

	Set          bool // by the user: it neither grows nor shrinks with the handlers' pace
	Grows        bool
	ExtraRetries bool // messages that wait for their next attempt come on top
}

// A Load counts a worker's deliveries, and has its pace.
type Load struct {
	Pace
	Batch int // the size of an adaptive batch

	Held     int // deliveries
	Bytes    int // of all of them
	Behind   int // those that wait for another one of their key
	TooLarge int // those that wait because the database can't store them
	Retrying int // those that wait for their next attempt
}

// Active returns how many deliveries count towards the prefetch.
func (l Load) Active() int { return l.Held - l.Behind - l.TooLarge }

// Limit returns how many deliveries the worker may hold, and how many are enough to keep all
// handlers busy.
func (r PrefetchRule) Limit(l Load) (most, enough int) {
	most, enough = r.Prefetch, r.Handlers*r.Batch
	if r.ExtraRetries {
		most += l.Retrying
	}
	if r.Adaptive {
		enough = r.Handlers * l.Batch
		if !l.Fresh && !r.Set {
			enough = r.Handlers
		}
		most = min(most, 2*enough+l.Retrying)
	}
	switch {
	case !r.Set && l.Message > SlowMessage:
		most = min(most, enough+l.Retrying)
	case r.Grows && l.Fresh:
		// One more for each attempt, so a few fast messages after a rest change little.
		most = max(most, min(l.Attempts, prefetchLargest, int(prefetchTime*time.Duration(r.Handlers)/l.Message)))
	}
	return most, enough
}

// AtRest returns how many deliveries the worker may hold if it knows nothing of its pace.
func (r PrefetchRule) AtRest(l Load) int {
	l.Pace = Pace{}
	most, _ := r.Limit(l)
	return most
}

// Room returns how many more deliveries may be received, if each has size bytes. While the
// handlers have enough to do, a quarter of the prefetch must be free, because each Receive
// can be a request to the broker.
func (r PrefetchRule) Room(l Load, size int) int {
	most, enough := r.Limit(l)
	n := min(most-l.Active(), max(most, (1+behindFactor)*r.Prefetch)-l.Held)
	mostBytes := maxHeldBytes
	if l.TooLarge > 0 {
		mostBytes = maxUnstorableBytes
	}
	if (l.Held >= enough && n < most/4) || (l.Bytes >= mostBytes && l.Held > 2*r.Handlers) {
		return 0
	}
	idleHandlers := r.Handlers - l.Active() + l.Retrying
	return max(0, min(n, max((prefetchBytes-l.Bytes)/size, idleHandlers)))
}

// MayRetryHere reports whether one more message may wait in the worker for its next attempt.
// That is cheaper than parking it, and after a kill it comes back sooner.
func (r PrefetchRule) MayRetryHere(l Load) bool {
	return l.Retrying < max(1, r.Prefetch/4) || (r.ExtraRetries && l.Retrying < prefetchLargest/4 && l.Bytes < prefetchBytes/2)
}

// Surplus returns how many deliveries the worker holds only because it was faster before.
func (r PrefetchRule) Surplus(l Load) int {
	if r.Set {
		return 0
	}
	most, _ := r.Limit(l)
	return l.Active() - max(most, r.AtRest(l))
}

// crowded reports whether handlers are idle because deliveries that wait behind their keys
// have used up the room.
func (r PrefetchRule) crowded(l Load) bool {
	return l.Behind > 0 && l.Active() < r.Handlers && r.Room(l, 1) == 0
}
