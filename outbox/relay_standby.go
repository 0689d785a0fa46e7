package outbox

import (
	"time"

	"github.com/yekbar-go/yekbar/internal/records/destinations"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// A relay that is refused at its start ends. A running relay is refused after a person has confirmed
// a move. If that was a move of its own service, the process must go on serving until the rollout
// replaces it. So the relay stands by: it gives its lanes back, and only repeats the comparison.
// It does the same while other relays have more routes.

// movedAway is the summary of the problem, and the subject of its concern.
const movedAway = "the outbox has other destinations now, so the relay publishes nothing"

// A standby is what the loop knows of its admission.
type standby struct {
	verdict   destinations.Verdict // the last one
	passed    bool                 // a complete comparison has not refused the relay
	refusal   error                // it ends the run
	freeSince freeSince
}

// isAlone reports whether the relay stands by, and no other relay takes the lanes. The others may
// only be restarting, or recovering from an outage of the database, so it gives them time.
func (l *loop) isAlone() bool {
	standsBy := l.standby.verdict != destinations.Admitted
	return standsBy && l.standby.freeSince.longerThan(max(l.config.Lease/3, l.timeToTakeLanes()))
}

// obey applies the result of a comparison, and reports whether the relay is admitted.
func (l *loop) obey(a admission) bool {
	s := &l.standby
	changed := a.Verdict != s.verdict
	s.verdict = a.Verdict

	switch a.Verdict {
	case destinations.Admitted, destinations.Behind:
		s.passed = s.passed || a.complete
		l.bar.Store(nil)
		l.markPrepared()
		l.health.end(movedAway)
	case destinations.Refused:
		err := l.refusal(a)
		if !s.passed || !a.Known {
			s.refusal = err
			l.bar.Store(&bar{why: err})
			return false
		}
		l.health.expect(movedAway, 0, problem{movedAway, err})
		l.health.explain(movedAway, err)
	}

	if changed {
		l.logVerdict(a)
	}
	if a.Verdict == destinations.Admitted {
		s.freeSince = freeSince{}
		return true
	}

	for _, lane := range l.lanes {
		lane.leaving = true
		l.dropLane(lane.Lane)
	}
	return false
}

func (l *loop) logVerdict(a admission) {
	log := l.config.Logger.With("relay", l.config.Name)
	switch a.Verdict {
	case destinations.Admitted:
		log.Info("yekbar/outbox: the relay no longer stands by")
	case destinations.Behind:
		log.Info("yekbar/outbox: the relay stands by while relays with more routes publish the messages")
	case destinations.Undecided:
		log.Info("yekbar/outbox: the relay stands by until its publishers have connected, because its program is new to this outbox")
	case destinations.Refused:
		log.Error("yekbar/outbox: "+movedAway, "error", l.refusal(a))
	}
}

// leaveToStandBy gives all lanes back, as soon as the running calls of Publish have their results
// recorded.
func (l *loop) leaveToStandBy() {
	countsAsRelay := l.share > 0
	if l.standby.verdict == destinations.Admitted || !countsAsRelay {
		return
	}

	publishes := l.publishing != [outboxtable.Lanes]int{}
	busy := publishes || len(l.results) > 0 || l.recording
	if !busy && !l.leasing {
		l.leaveLanes(func() { l.share = 0 })
	}
}

// A freeSince says since when some lanes have had no relay. It is zero while all have one.
type freeSince struct{ time.Time }

// note is told after each poll whether some lanes have no relay.
func (f *freeSince) note(free bool) {
	if !free {
		f.Time = time.Time{}
	} else if f.IsZero() {
		f.Time = time.Now()
	}
}

func (f freeSince) longerThan(d time.Duration) bool { return !f.IsZero() && time.Since(f.Time) > d }
