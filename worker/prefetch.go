package worker

import "time"

// This file decides how much a worker may hold, without I/O. A worker holds only what it can
// start soon: the rest stays with the broker, for other processes.

const (
	// The default prefetch grows while handlers are fast, because a few large requests cost
	// the broker and the worker less than many small ones. It grows to the messages that the
	// worker handles in prefetchTime, and to prefetchLargest at most.
	prefetchTime    = 200 * time.Millisecond
	prefetchLargest = 256
	// slowMessage is the time of a message from which on nothing is fetched ahead by default.
	slowMessage = time.Second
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
	// firstSize is the size that deliveries are assumed to have before the first one.
	firstSize = prefetchBytes / prefetchLargest
)

// flowLimits has settings of worker.Config, with their defaults.
type flowLimits struct {
	handlers int // Config.Concurrency
	batch    int
	adaptive bool // Config.Batch is worker.Adaptive
	prefetch int
}

// A prefetchRule is the part of the configuration that says how much a worker may hold.
type prefetchRule struct {
	flowLimits

	set          bool // by the user: it neither grows nor shrinks with the handlers' pace
	grows        bool
	extraRetries bool // messages that wait for their next attempt come on top
}

// newPrefetchRule lets no prefetch grow if holding a message has a price: a crash uses up one
// of its deliveries, or its lease runs out. Nor does it grow if only a connection holds the
// deliveries, as with RabbitMQ: the server pushes them, whatever their size.
func (w *Worker) newPrefetchRule() prefetchRule {
	c, caps := w.config, w.caps
	r := prefetchRule{flowLimits: c.flowLimits(), set: w.asGiven.Prefetch > 0}
	r.grows = !r.set && caps.MaxAttempts == 0 && (caps.Extendable || (caps.Lease <= 0 && caps.AckInOrder))
	r.extraRetries = r.grows && w.order == Unordered // otherwise whole lines would wait
	return r
}

// A load counts a worker's deliveries, and has its pace.
type load struct {
	pace
	batch int // the size of an adaptive batch

	held     int // deliveries
	bytes    int // of all of them
	behind   int // those that wait for another one of their key
	tooLarge int // those that wait because the database can't store them
	retrying int // those that wait for their next attempt
}

// active returns how many deliveries count towards the prefetch.
func (l load) active() int { return l.held - l.behind - l.tooLarge }

// limit returns how many deliveries the worker may hold, and how many are enough to keep all
// handlers busy.
func (r prefetchRule) limit(l load) (most, enough int) {
	most, enough = r.prefetch, r.handlers*r.batch
	if r.extraRetries {
		most += l.retrying
	}
	if r.adaptive {
		enough = r.handlers * l.batch
		if !l.fresh && !r.set {
			enough = r.handlers
		}
		most = min(most, 2*enough+l.retrying)
	}
	switch {
	case !r.set && l.message > slowMessage:
		most = min(most, enough+l.retrying)
	case r.grows && l.fresh:
		// One more for each attempt, so a few fast messages after a rest change little.
		most = max(most, min(l.attempts, prefetchLargest, int(prefetchTime*time.Duration(r.handlers)/l.message)))
	}
	return most, enough
}

// atRest returns how many deliveries the worker may hold if it knows nothing of its pace.
func (r prefetchRule) atRest(l load) int {
	l.pace = pace{}
	most, _ := r.limit(l)
	return most
}

// room returns how many more deliveries may be received, if each has size bytes. While the
// handlers have enough to do, a quarter of the prefetch must be free, because each Receive
// can be a request to the broker.
func (r prefetchRule) room(l load, size int) int {
	most, enough := r.limit(l)
	n := min(most-l.active(), max(most, (1+behindFactor)*r.prefetch)-l.held)
	mostBytes := maxHeldBytes
	if l.tooLarge > 0 {
		mostBytes = maxUnstorableBytes
	}
	if (l.held >= enough && n < most/4) || (l.bytes >= mostBytes && l.held > 2*r.handlers) {
		return 0
	}
	idleHandlers := r.handlers - l.active() + l.retrying
	return max(0, min(n, max((prefetchBytes-l.bytes)/size, idleHandlers)))
}

// mayRetryHere reports whether one more message may wait in the worker for its next attempt.
// That is cheaper than parking it, and after a kill it comes back sooner.
func (r prefetchRule) mayRetryHere(l load) bool {
	return l.retrying < max(1, r.prefetch/4) || (r.extraRetries && l.retrying < prefetchLargest/4 && l.bytes < prefetchBytes/2)
}

// surplus returns how many deliveries the worker holds only because it was faster before.
func (r prefetchRule) surplus(l load) int {
	if r.set {
		return 0
	}
	most, _ := r.limit(l)
	return l.active() - max(most, r.atRest(l))
}

// crowded reports whether handlers are idle because deliveries that wait behind their keys
// have used up the room.
func (r prefetchRule) crowded(l load) bool {
	return l.behind > 0 && l.active() < r.handlers && r.room(l, 1) == 0
}
