package outbox

import "time"

// A poll says when the relay looks for new rows. The pause doubles as long as
// there are none.
//
// Other processes can't ring the bell. So, unless the user has set PollMax, the relay also
// quickReads at the table between two polls. A glance is one statement: neither a recheck nor
// Wake goes with it. Unlike a notification, it works on every database and through a
// pooler, needs no connection of its own, and costs the writers nothing.
type poll struct {
	now      bool // at once
	at       time.Time
	pause    time.Duration
	min, max time.Duration

	quickReads  bool
	quickReadAt time.Time
	busyAt      time.Time     // when the last new row was listed, or the last lane was taken
	took        time.Duration // of the last list
}

const (
	// The pause before a glance is busyPause, and idlePause after idleAfter without a new row or lane.
	busyPause = 100 * time.Millisecond
	idlePause = 500 * time.Millisecond
	idleAfter = 20 * time.Second
	// Glances may take about a tenth of the time.
	quickReadFactor = 10
)

func (p *poll) due(now time.Time) bool { return p.now || !now.Before(p.at) }

func (p *poll) quickReadDue(now time.Time) bool { return p.quickReads && !now.Before(p.quickReadAt) }

// planQuickRead sets the time of the next glance, after a poll or a glance that took so long.
func (p *poll) planQuickRead(took time.Duration, now time.Time) {
	if !p.quickReads {
		return
	}
	pause := busyPause
	if now.Sub(p.busyAt) > idleAfter {
		pause = idlePause
	}
	usual := min(took, p.took) // one slow answer says little
	p.quickReadAt = now.Add(max(pause, p.min, quickReadFactor*usual))
	p.took = took
}

// listed sets the time of the next look, after one that found so many new rows. more
// says that there are more.
func (p *poll) listed(rows int, more bool, now time.Time) {
	p.now = p.now || more
	if rows > 0 {
		p.pause = p.min
		p.busyAt = now
	} else {
		p.pause = min(2*p.pause, p.max)
	}
	p.at = now.Add(p.pause)
}
