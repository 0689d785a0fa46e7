package breaker

import (
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/channel"
)

// A Finding says what an attempt has shown about the database. If several messages are tried
// together, the largest of their findings counts.
type Finding uint8

const (
	// Unknown means that the attempt has shown nothing. It may never have reached the database.
	Unknown Finding = iota
	// Answered means that the database has answered.
	Answered
	// Applied means that a message was applied.
	Applied
	// Unavailable means that the database has not answered.
	Unavailable
	// SelfPaused means that the database has answered, but every message fails, and the consumer
	// has paused itself.
	SelfPaused
)

// BadMessagePassed is the finding for a failed message of a [Burst] that must not slow the worker
// down. The breaker treats it like a success.
const BadMessagePassed = Applied

// A Result is an attempt's report to the breaker.
type Result struct {
	Finding Finding
	Burst   Burst // zero unless the probe's failure was Harmless
}

// A Breaker is a circuit breaker. It is safe for concurrent use.
type Breaker struct {
	token chan struct{} // holds one token; the attempt that takes it is the next probe

	mu          sync.Mutex
	reset       chan struct{} // closed at the next reset; nil unless the breaker is tripped
	resetNeeds  Finding       // the least finding that resets the breaker
	trippedAt   time.Time
	failures    int // the failure that tripped the breaker, and the failed probes since
	nextProbeAt time.Time
	turnedAway  chan struct{} // closed while deliveries must go back to the broker
}

// New returns a breaker that is not tripped.
func New() *Breaker {
	b := &Breaker{
		token:      make(chan struct{}, 1),
		turnedAway: make(chan struct{}),
	}
	b.token <- struct{}{}
	return b
}

// Enter waits until an attempt may run: until the breaker is not tripped, or the attempt is its
// next probe.
//
// ok is false if stop is closed, or if lost is closed during the wait. mayLeave says that the
// attempt has deliveries that may go back to the broker. Then [Breaker.TurnAway] ends the wait too.
//
// probing says that the caller has the token. The caller must pass it to [Breaker.Leave], even if
// ok is false.
func (b *Breaker) Enter(stop, lost <-chan struct{}, mayLeave bool) (probing, ok bool) {
	// The attempt waits first for the token, and then until the probe is due. The channel of the
	// other stage is nil, so the select ignores it.
	token := b.token
	var probeDue <-chan time.Time

	for !channel.IsClosed(stop) {
		reset := b.NextReset()
		if reset == nil {
			return probing, true
		}

		var turnedAway <-chan struct{}
		if mayLeave {
			turnedAway = b.whenTurnedAway()
		}

		select {
		case <-turnedAway:
			return probing, false

		case <-token:
			probing = true
			token = nil
			probeDue = b.whenProbeIsDue()

		case <-probeDue:
			return probing, true

		case <-reset:
			// The breaker may have tripped again already, so the attempt starts over.
			if probing {
				b.token <- struct{}{}
			}
			probing = false
			token = b.token
			probeDue = nil

		case <-lost:
			return probing, false

		case <-stop:
			return probing, false
		}
	}
	return probing, false
}

// whenProbeIsDue returns a channel that fires when the pause before the next probe is over.
//
// The pause began with the last failure, not with this call. Otherwise each job that loses its
// lease while it waits would restart the pause.
func (b *Breaker) whenProbeIsDue() <-chan time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.After(time.Until(b.nextProbeAt))
}

// Leave ends an attempt: it learns from the result, and takes the token back. shouldReport says
// that the breaker has tripped or reset, or that the attempt was a probe.
func (b *Breaker) Leave(r Result, probing bool) (shouldReport bool) {
	changed := b.Learn(r, probing)
	if probing {
		b.token <- struct{}{}
	}
	return changed || probing
}

// Learn trips or resets the breaker if the result calls for that, and reports whether it did. Not
// only a probe can reset the breaker, but also an attempt that was already running when it tripped.
func (b *Breaker) Learn(r Result, probing bool) (changed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if r.Finding >= Unavailable {
		return b.noteFailure(r, probing)
	}

	resets := b.reset != nil && r.Finding >= b.resetNeeds
	if resets {
		close(b.reset)
		b.reset = nil
	}
	return resets
}

// noteFailure trips the breaker unless it is tripped, and plans the next probe. It needs b.mu.
func (b *Breaker) noteFailure(r Result, probing bool) (trips bool) {
	trips = b.reset == nil
	if trips {
		b.reset = make(chan struct{})
		b.resetNeeds = Answered
		b.failures = 0
		b.trippedAt = time.Now()
	}

	// The database answers all through a self-pause, so an answer doesn't show its end.
	if r.Finding == SelfPaused {
		b.resetNeeds = Applied
	}

	// Attempts that were already running when the breaker tripped don't make the pause longer.
	if trips || probing {
		b.failures++
		b.nextProbeAt = time.Now().Add(probePause(r, b.failures))
	}
	return trips
}

// IsTripped reports whether only probes may pass.
func (b *Breaker) IsTripped() bool { return b.NextReset() != nil }

// NextReset returns a channel that is closed when the breaker resets, or nil if it is not tripped.
func (b *Breaker) NextReset() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.reset
}

// TrippedFor returns how long ago the breaker last tripped.
func (b *Breaker) TrippedFor() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.trippedAt)
}

// TurnAway lets no delivery wait at the tripped breaker, until end is called. In a long outage,
// the worker uses it to give its deliveries back to the broker. Calls must not overlap.
func (b *Breaker) TurnAway() (end func()) {
	b.mu.Lock()
	defer b.mu.Unlock()

	close(b.turnedAway)
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.turnedAway = make(chan struct{})
	}
}

// TurnsAway reports whether [Breaker.TurnAway] is in force.
func (b *Breaker) TurnsAway() bool { return channel.IsClosed(b.whenTurnedAway()) }

// whenTurnedAway returns a channel that TurnAway closes.
func (b *Breaker) whenTurnedAway() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.turnedAway
}
