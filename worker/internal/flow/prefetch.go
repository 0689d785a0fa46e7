package flow

import "time"

// Limits on the number of deliveries.
const (
	// The default prefetch grows while handlers are fast, because a few large requests cost
	// the broker and the worker less than many small ones. It grows to the messages that the
	// worker handles in prefetchTime, and to prefetchLargest at most.
	prefetchTime    = 200 * time.Millisecond
	prefetchLargest = 256

	// SlowMessage is the time of a message above which the worker fetches nothing ahead by default.
	SlowMessage = time.Second

	// behindFactor limits the deliveries that wait behind another delivery of their ordering key,
	// as a multiple of Config.Prefetch.
	behindFactor = 8

	// mostToPark limits the deliveries of a sender that gives up, in place of the prefetch.
	mostToPark = 10_000
)

// Limits on the bytes of all deliveries together.
const (
	// prefetchBytes is how much a worker fetches ahead. Beyond that, it fetches only one delivery
	// for each idle handler.
	prefetchBytes = 32 << 20

	// maxHeldBytes stops the fetching for idle handlers too, if most of the deliveries are waiting.
	maxHeldBytes = 64 << 20

	// maxUnstorableBytes replaces maxHeldBytes while messages are too large for the database. They
	// can wait nowhere else, and a few of them must not stop all others.
	maxUnstorableBytes = 1 << 30
)

// FirstSize is the assumed size of a delivery in bytes, until the first delivery arrives.
const FirstSize = prefetchBytes / prefetchLargest

// Limits has settings of worker.Config, with their defaults.
type Limits struct {
	Handlers int // Config.Concurrency
	Batch    int
	Adaptive bool // Config.Batch is worker.Adaptive
	Prefetch int
}

// A PrefetchRule decides how many deliveries a worker may hold. A worker holds only the deliveries
// that it can start soon. The others stay with the broker, for other processes.
type PrefetchRule struct {
	Limits

	SetByUser    bool // the user has set Prefetch, so it doesn't follow the handlers' pace
	Grows        bool // the prefetch may grow while handlers are fast
	ExtraRetries bool // deliveries that wait for their next attempt come on top of the prefetch
	CountsLines  bool // deliveries that wait behind their keys count towards the prefetch
}

// A Load counts a worker's deliveries, and has its pace.
type Load struct {
	Pace
	Batch int // the present size of an adaptive batch

	Held  int // all deliveries in the worker
	Bytes int // their size together

	// Held includes these deliveries, which can't run now.
	Behind   int // they wait for another delivery of their key
	TooLarge int // they wait because the database can't store them
	Retrying int // they wait for their next attempt

	// Stalled is the part of Behind that waits for a delivery that can't be parked. Such a line
	// can't make way, so it never counts towards the prefetch: it would keep all other keys out.
	Stalled int
}

// Active returns how many deliveries wait neither for their keys nor for room in the database.
func (l Load) Active() int { return l.Held - l.Behind - l.TooLarge }

// Counted returns how many deliveries count towards the prefetch.
func (r PrefetchRule) Counted(l Load) int {
	if r.CountsLines {
		return l.Active() + l.Behind - l.Stalled
	}
	return l.Active()
}

// Room returns how many more deliveries the worker may receive now, if each has size bytes.
func (r PrefetchRule) Room(l Load, size int) int {
	most, enough := r.Limit(l)

	// Only active deliveries count towards that limit. All together have a wider one.
	mostHeld := max(most, (1+behindFactor)*r.Prefetch)
	if r.CountsLines {
		mostHeld = max(most, r.LimitWhenIdle(l)) + l.TooLarge + min(l.Stalled, behindFactor*r.Prefetch)
	}
	byCount := min(most-l.Active(), mostHeld-l.Held)

	// Each Receive can be a request to the broker. So while the handlers have enough to do, the
	// worker waits until a quarter of the prefetch is free.
	if l.Held >= enough && byCount < most/4 {
		return 0
	}

	if r.holdsTooManyBytes(l) {
		return 0
	}

	// An idle handler gets a delivery even if that exceeds prefetchBytes.
	idleHandlers := r.Handlers - (l.Active() - l.Retrying)
	byBytes := max((prefetchBytes-l.Bytes)/size, idleHandlers)

	return max(0, min(byCount, byBytes))
}

// RoomToPark is Room for a worker that parks the deliveries that it can't start soon.
func (r PrefetchRule) RoomToPark(l Load) int {
	if r.holdsTooManyBytes(l) {
		return 0
	}
	return max(0, mostToPark-l.Held)
}

// holdsTooManyBytes reports whether the worker must not even fetch for its idle handlers.
func (r PrefetchRule) holdsTooManyBytes(l Load) bool {
	limit := maxHeldBytes
	if l.TooLarge > 0 {
		limit = maxUnstorableBytes
	}

	mostAreWaiting := l.Held > 2*r.Handlers
	return l.Bytes >= limit && mostAreWaiting
}

// Limit returns how many active deliveries the worker may hold, and how many are enough to keep all
// handlers busy.
func (r PrefetchRule) Limit(l Load) (most, enough int) {
	enough = r.enoughForHandlers(l)

	most = r.Prefetch
	if r.ExtraRetries {
		most += l.Retrying
	}

	// With adaptive batches, each handler gets its present batch and the next.
	if r.Adaptive {
		most = min(most, 2*enough+l.Retrying)
	}

	switch {
	case !r.SetByUser && l.Message > SlowMessage:
		most = min(most, enough+l.Retrying)

	case r.Grows && l.Fresh:
		// The prefetch grows by one for each attempt, so a few fast messages after an idle time
		// change little.
		handledSoon := int(prefetchTime * time.Duration(r.Handlers) / l.Message)
		most = max(most, min(l.Attempts, prefetchLargest, handledSoon))
	}
	return most, enough
}

// enoughForHandlers returns how many deliveries give each handler a full batch.
func (r PrefetchRule) enoughForHandlers(l Load) int {
	switch {
	case !r.Adaptive:
		return r.Handlers * r.Batch
	case l.Fresh || r.SetByUser:
		return r.Handlers * l.Batch
	default:
		// The adaptive size comes from a pace that no longer counts.
		return r.Handlers
	}
}

// LimitWhenIdle returns how many deliveries the worker may hold if it knows nothing of its pace.
func (r PrefetchRule) LimitWhenIdle(l Load) int {
	l.Pace = Pace{}
	most, _ := r.Limit(l)
	return most
}

// Surplus returns how many deliveries the worker holds only because it was faster before.
func (r PrefetchRule) Surplus(l Load) int {
	if r.SetByUser {
		return 0
	}
	most, _ := r.Limit(l)
	return r.Counted(l) - max(most, r.LimitWhenIdle(l))
}

// MayRetryHere reports whether one more message may wait in the worker for its next attempt.
// That is cheaper than parking it, and after a kill it comes back sooner.
func (r PrefetchRule) MayRetryHere(l Load) bool {
	// The line behind a failed message must not keep other keys out of the worker.
	if r.CountsLines && r.crowded(l) {
		return false
	}
	if l.Retrying < max(1, r.Prefetch/4) {
		return true
	}

	// More messages may wait if they take no room from new deliveries.
	hasExtraRoom := l.Retrying < prefetchLargest/4 && l.Bytes < prefetchBytes/2
	return r.ExtraRetries && hasExtraRoom
}

// crowded reports whether handlers are idle because deliveries that wait behind their keys
// have used up the room.
func (r PrefetchRule) crowded(l Load) bool {
	const smallestSize = 1
	hasIdleHandlers := l.Active() < r.Handlers
	return l.Behind > 0 && hasIdleHandlers && r.Room(l, smallestSize) == 0
}
