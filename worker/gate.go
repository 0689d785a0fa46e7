package worker

import (
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A dbState is what an attempt showed about the database. A larger value
// replaces a smaller one when several messages are tried together.
type dbState uint8

const (
	dbUnknown     dbState = iota // nothing: the attempt never reached the database
	dbAnswered                   // the database answered
	dbApplied                    // a message was applied, or is one of a burst that must not slow the worker down
	dbUnavailable                // the database didn't answer
	dbSelfPaused                 // the database answered, but every message fails and the consumer has paused itself
)

// After a failure, probeBackoff is the pause before the next single attempt. It
// stays short, because the end of an outage may go unnoticed for that long.
// While the consumer has paused itself the pause is shorter, because an attempt
// may then fail for a reason of its own message.
var (
	probeBackoff     = yekbar.Backoff{Min: 500 * time.Millisecond, Max: 15 * time.Second}
	selfPauseBackoff = yekbar.Backoff{Min: 500 * time.Millisecond, Max: 5 * time.Second}
)

// A gate is a circuit breaker. It is open while the database works. It is shut
// while the database is unavailable or the consumer has paused itself. Then one
// attempt at a time may pass as a probe, after a pause that grows.
type gate struct {
	probe chan struct{} // holds one token; the owner of the token may probe

	mu       sync.Mutex
	reopened chan struct{} // closed when the gate opens again; nil while it is open
	opensAt  dbState       // the least that a probe must show to open the gate
	failures int
	next     time.Time // when the next probe may begin
}

func newGate() *gate {
	g := &gate{probe: make(chan struct{}, 1)}
	g.probe <- struct{}{}
	return g
}

// shut returns nil while the gate is open. While it is shut, it returns a
// channel that is closed when the gate opens.
func (g *gate) shut() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.reopened
}

// leave tells the gate what the attempt showed. It returns whether that is news: the gate
// has opened or shut, or the attempt was a probe.
func (g *gate) leave(s dbState, probing bool) (news bool) {
	news = g.learn(s, probing) || probing
	if probing {
		g.probe <- struct{}{}
	}
	return news
}

// enter waits until an attempt may be made. It returns false if stop was
// closed, or if lost was closed while it waited. probing says that the caller has the
// token. It must call leave in any case.
func (g *gate) enter(stop, lost <-chan struct{}) (probing, ok bool) {
	for token, due := g.probe, (<-chan time.Time)(nil); !isClosed(stop); {
		reopened := g.shut()
		if reopened == nil {
			return probing, true
		}
		select {
		case <-token:
			// The pause began with the last failure, not here. Otherwise each job
			// that loses its lease while it waits would restart the pause.
			g.mu.Lock()
			probing, token, due = true, nil, time.After(time.Until(g.next))
			g.mu.Unlock()
		case <-due:
			return true, true
		case <-reopened: // by an attempt that was already running
			if probing {
				g.probe <- struct{}{}
			}
			probing, token, due = false, g.probe, nil
		case <-lost:
			return probing, false
		case <-stop:
		}
	}
	return probing, false
}

// learn opens or shuts the gate. It returns whether that was a change.
func (g *gate) learn(s dbState, probing bool) (changed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case s >= dbUnavailable:
		changed = g.reopened == nil
		if changed {
			g.reopened, g.opensAt, g.failures = make(chan struct{}), dbAnswered, 0
		}
		backoff := probeBackoff
		if s == dbSelfPaused {
			g.opensAt, backoff = dbApplied, selfPauseBackoff
		}
		if changed || probing {
			g.failures++
			g.next = time.Now().Add(backoff.Pause(g.failures))
		}
	case g.reopened != nil && s >= g.opensAt:
		close(g.reopened)
		g.reopened = nil
		return true
	}
	return changed
}
