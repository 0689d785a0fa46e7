package duesearch

import (
	"cmp"
	"time"
)

// While a report or a dump holds a snapshot, the index of due messages keeps the entries of
// all messages that have left since. These are leftovers. A search that begins with the oldest
// steps over all of them. So while they are many, a Search skips the due times that it has
// found empty. It goes back by lateCommit after recentRest, and all the way after fullRest.
//
// Skipping delays a very late commit, so it needs evidence. A slow look is only a suspicion: it
// may have waited for the pool, the network, the disk or a processor. The server then times the
// bare walk through the index by its own clock, several times.
//
// PostgreSQL visits a page of the table for each leftover. A sweep is a walk that visits each page
// only once, with a bitmap. It reads all due messages, so it is only for searches without a backlog.

const (
	// SlowLook is the time from which on a page is slow. slowLooks of them make a suspicion, and so
	// does a single one that takes verySlowLook.
	SlowLook     = 5 * time.Millisecond
	verySlowLook = 25 * time.Millisecond
	slowLooks    = 3
	// slowWalk is the least time that each of timedWalks must take. Two are enough if both
	// have taken verySlowWalk.
	slowWalk     = time.Millisecond
	verySlowWalk = 10 * time.Millisecond
	timedWalks   = 4
	// WalkRows is the most messages that a timed walk reads. They take far less than slowWalk.
	WalkRows = 128

	// suspicionRest is the pause after a suspicion that was not confirmed.
	suspicionRest = 15 * time.Second
	// evidenceLasts is how long a search skips before it needs new evidence.
	evidenceLasts = 10 * time.Minute

	recentRest = 500 * time.Millisecond
	// With the 5 s between the looks of an idle worker, a late commit waits less than 30 s.
	fullRest = 24 * time.Second
)

// A WalkTimer has the database find the rows of a page, and take none.
type WalkTimer func(r Request, sweep bool) (Walk, error)

// A Walk is the answer of a WalkTimer.
type Walk struct {
	Began, Ended time.Time // by the database's clock
	Oldest       time.Time // the earliest due time that it has found; zero: it found no message
}

func (w Walk) took() time.Duration { return w.Ended.Sub(w.Began) }

// leftovers decides whether a search skips.
type leftovers struct {
	slow       int     // slow pages since the last quick search
	suspect    Request // the last of them
	caughtUp   bool    // the last page has reached the present
	checkAfter time.Time
	skipUntil  time.Time
}

func (l *leftovers) many() bool { return time.Now().Before(l.skipUntil) }

// note notes how long a page took. complete: it has reached the present.
func (l *leftovers) note(r Request, took time.Duration, complete bool) {
	l.caughtUp = complete
	switch {
	case took >= verySlowLook:
		l.slow = slowLooks
		l.suspect = r
	case took >= SlowLook:
		l.slow++
		l.suspect = r
	case complete && r.After.IsZero():
		l.slow = 0
		l.skipUntil = time.Time{}
	}
}

// checkLeftovers tests a suspicion, if there is one. It also sets the clock, which an empty page can't.
func (s *Search) checkLeftovers(timeWalk WalkTimer) {
	l := &s.leftovers
	if l.many() {
		l.slow = 0
	}
	if timeWalk == nil || l.slow < slowLooks || time.Now().Before(l.checkAfter) {
		return
	}
	l.slow = 0
	l.checkAfter = time.Now().Add(suspicionRest)

	var last Walk
	for walks, verySlow := 0, 0; walks < timedWalks && verySlow < 2; walks++ {
		var slow bool
		last, slow = s.walk(timeWalk, l.suspect)
		if !slow {
			return
		}
		if last.took() >= verySlowWalk {
			verySlow++
		}
	}

	l.skipUntil = time.Now().Add(evidenceLasts)
	if l.suspect.After.IsZero() {
		s.skipTo(last)
	}
}

// sweepFromOldest saves a search that has gone all the way back its expensive first page.
func (s *Search) sweepFromOldest(timeWalk WalkTimer) {
	if timeWalk == nil || !s.leftovers.many() || !s.cursor.after().IsZero() {
		return
	}

	// After a quick sweep the page follows, which shows that the leftovers are gone.
	if w, slow := s.walk(timeWalk, Request{Rows: 1}); slow {
		s.skipTo(w)
	}
}

func (s *Search) maySweep() bool { return s.leftovers.caughtUp && s.passed <= fewPassed }

// walk reports whether a walk has succeeded, and was slow. The look that follows reports a lasting error.
func (s *Search) walk(timeWalk WalkTimer, r Request) (w Walk, slow bool) {
	asked := time.Now()
	w, err := timeWalk(r, s.maySweep())
	if err != nil {
		return Walk{}, false
	}
	s.clock.set(w.Ended, asked)
	return w, w.took() >= slowWalk
}

// skipTo passes the due times that a walk from the oldest has found empty.
func (s *Search) skipTo(w Walk) {
	s.cursor.approach(cmp.Or(w.Oldest, w.Began).Add(-time.Microsecond), w.Began)
	s.recent.last = w.Began
}
