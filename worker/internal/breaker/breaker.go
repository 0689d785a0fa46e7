// Package breaker lets one attempt at a time pass during an outage.
package breaker

import (
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/channel"
)

// A Finding is what an attempt showed about the database. A larger value
// replaces a smaller one when several messages are tried together.
type Finding uint8

const (
	Unknown     Finding = iota // nothing: the attempt never reached the database
	Answered                   // the database answered
	Applied                    // a message was applied, or is one of a burst that must not slow the worker down
	Unavailable                // the database didn't answer
	SelfPaused                 // the database answered, but every message fails and the consumer has paused itself
)

// A Breaker is a circuit breaker. It is open while the database works. It is shut
// while the database is unavailable or the consumer has paused itself. Then one
// attempt at a time may pass as a probe, after the pause of probe.go.
type Breaker struct {
	probe chan struct{} // holds one token; the owner of the token may probe

	mu        sync.Mutex
	reopened  chan struct{} // closed when the gate opens again; nil while it is open
	opensAt   Finding       // the least that a probe must show to open the gate
	failures  int
	trippedAt time.Time
	away      chan struct{} // closed while deliveries must go back to the broker
	next      time.Time     // when the next probe may begin
}

func New() *Breaker {
	g := &Breaker{probe: make(chan struct{}, 1), away: make(chan struct{})}
	g.probe <- struct{}{}
	return g
}

// IsTripped reports whether only probes may pass.
func (g *Breaker) IsTripped() bool { return g.NextReset() != nil }

// NextReset returns nil while the gate is open. While it is shut, it returns a
// channel that is closed when the gate opens.
func (g *Breaker) NextReset() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.reopened
}

// Leave tells the gate what the attempt showed. It returns whether that is news: the gate
// has opened or shut, or the attempt was a probe.
func (g *Breaker) Leave(r Result, probing bool) (news bool) {
	news = g.Learn(r, probing) || probing
	if probing {
		g.probe <- struct{}{}
	}
	return news
}

// Enter waits until an attempt may be made. It returns false if stop was
// closed, or if lost was closed while it waited. With mayLeave, TurnAway ends the wait too.
// probing says that the caller has the token. It must call leave in any case.
func (g *Breaker) Enter(stop, lost <-chan struct{}, mayLeave bool) (probing, ok bool) {
	for token, due := g.probe, (<-chan time.Time)(nil); !channel.IsClosed(stop); {
		reopened := g.NextReset()
		if reopened == nil {
			return probing, true
		}
		var away <-chan struct{}
		if mayLeave {
			away = g.whenAway()
		}
		select {
		case <-away:
			return probing, false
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

// Learn opens or shuts the gate. It returns whether that was a change.
func (g *Breaker) Learn(r Result, probing bool) (changed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch s := r.Finding; {
	case s >= Unavailable:
		changed = g.reopened == nil
		if changed {
			g.reopened, g.opensAt, g.failures, g.trippedAt = make(chan struct{}), Answered, 0, time.Now()
		}
		if s == SelfPaused {
			g.opensAt = Applied
		}
		if changed || probing {
			g.failures++
			g.next = time.Now().Add(probePause(r, g.failures))
		}
	case g.reopened != nil && s >= g.opensAt:
		close(g.reopened)
		g.reopened = nil
		return true
	}
	return changed
}

// TrippedFor returns how long ago the gate last shut.
func (g *Breaker) TrippedFor() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Since(g.trippedAt)
}

// TurnAway lets no delivery wait at the shut gate, until end is called.
func (g *Breaker) TurnAway() (end func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.away)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.away = make(chan struct{})
	}
}

// whenAway returns a channel that TurnAway closes.
func (g *Breaker) whenAway() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.away
}

func (g *Breaker) TurnsAway() bool { return channel.IsClosed(g.whenAway()) }

// A Result is what an attempt tells the gate.
type Result struct {
	Finding Finding
	Burst   Burst // zero unless the probe was harmless
}
