package tenants

import (
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
)

// This file decides whether a slow tenant's message runs now, or else how long it waits.

const (
	// longestWait limits the time for which a message waits for a place.
	longestWait = time.Second

	// longestPause limits the time in which slow tenants leave a single handler to the others.
	longestPause = 10 * time.Second

	// A message that gives way comes back within hangingDelay, or within workingDelay if its
	// tenant has had a success since its last failure.
	hangingDelay = 24 * time.Second
	workingDelay = 8 * time.Second
	// Each return costs a write. So the messages of a large backlog come back about returnGap
	// apart, but all within longestDelay.
	returnGap    = 25 * time.Millisecond
	longestDelay = 15 * time.Minute
)

// A Place is the right of a slow tenant to use one handler.
type Place struct {
	set    *Set
	tenant string
	began  time.Time
}

// Enter returns a place for a message of a slow tenant, or nil if the message must give way.
// handlers is how many attempts the worker can make at the same time. The caller must call Leave.
//
// If a place will probably be free soon, Enter waits for up to a second, or until stop is closed.
func (s *Set) Enter(name string, handlers int, stop <-chan struct{}) *Place {
	deadline := time.Now().Add(longestWait)
	for {
		place, freed, patience := s.tryEnter(name, handlers)
		patience = min(patience, time.Until(deadline))
		if place != nil || patience <= 0 {
			return place
		}

		select {
		case <-freed:
		case <-time.After(patience):
		case <-stop:
			return nil
		}
	}
}

// tryEnter returns a place if one is free. Otherwise it returns a channel that is closed when a
// place is freed, and how long that is worth waiting for.
func (s *Set) tryEnter(name string, handlers int) (_ *Place, freed <-chan struct{}, patience time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	mayHaveRecovered := s.mayHaveRecovered(name)

	// A single handler can't be divided, but its time can. After each slow failure, slow tenants
	// leave it to the others for a while.
	othersHaveTheHandler := handlers == 1 && time.Since(s.failedAt) < min(s.timeout, longestPause)
	if othersHaveTheHandler && !mayHaveRecovered {
		return nil, nil, 0
	}

	// The slow tenants divide half of the handlers, but each may have at least one.
	share := max(1, handlers/2/max(1, len(s.slow)))
	own := slices.DeleteFunc(slices.Clone(s.running), func(p *Place) bool { return p.tenant != name })
	if len(own) >= share {
		return nil, s.freed, s.patienceWith(own)
	}

	// Together they get three quarters at most. But a tenant may be slow because of one bad moment.
	// It gets an extra place to show that, because tenants that really hang could keep all other
	// places for hours.
	places := max(1, handlers*3/4)
	if mayHaveRecovered {
		places++
	}
	if len(s.running) >= places {
		return nil, s.freed, s.patienceWith(s.running)
	}

	place := &Place{set: s, tenant: name, began: time.Now()}
	s.running = append(s.running, place)
	return place, nil, 0
}

// mayHaveRecovered reports whether a tenant will probably stop being slow with its next attempt.
// It needs s.mu.
func (s *Set) mayHaveRecovered(name string) bool {
	t := s.slow[name]
	if t == nil {
		return true
	}

	oneBadMoment := t.failedAt.Sub(t.since) < s.timeout
	return (oneBadMoment || t.works) && s.failedLongAgo(t)
}

// patienceWith returns how long to wait for one of these places: until half of them seem to hang.
// A message that waits occupies a handler, so this must be a small part of a timeout.
func (s *Set) patienceWith(places []*Place) time.Duration {
	middle := places[len(places)/2]
	return min(longestWait, s.timeout/10) - time.Since(middle.began)
}

// Running returns how many places are taken.
func (s *Set) Running() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.running)
}

// Leave frees the place. p may be nil.
func (p *Place) Leave() {
	if p == nil {
		return
	}
	s := p.set
	s.mu.Lock()
	defer s.mu.Unlock()

	s.running = slices.DeleteFunc(s.running, func(other *Place) bool { return other == p })
	close(s.freed)
	s.freed = make(chan struct{})
}

// Delay returns how long a message that gives way should wait. The delays differ, so that the
// tenant has messages for its places all the time.
func (s *Set) Delay(name string) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()

	delay := workingDelay
	if t := s.slow[name]; t != nil {
		// Each message makes the time in which the backlog comes back a little longer.
		backlog := min(max(0, time.Until(t.backlogEnd))+returnGap, longestDelay)
		t.backlogEnd = time.Now().Add(backlog)

		if !t.works {
			delay = hangingDelay
		}
		delay = max(delay, backlog)
	}

	// Pause takes off a random part of up to a half.
	return yekbar.Backoff{Min: delay, Max: delay}.Pause(1)
}
