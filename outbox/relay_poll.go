package outbox

import "time"

// A poll says when the relay looks for new rows. The pause doubles as long as there are none.
//
// Other processes can't ring the bell. So, unless the user has set PollMax, the relay also makes
// quick reads between two polls. A quick read is one statement: neither a recheck nor Wake goes
// with it. Unlike a notification, it works on every database and through a pooler, needs no
// connection of its own, and costs the writers nothing.
type poll struct {
	now      bool          // poll at once
	at       time.Time     // otherwise, when to poll
	pause    time.Duration // the current pause between two polls
	min, max time.Duration // the bounds of pause

	quickReads  bool
	quickReadAt time.Time
	busyAt      time.Time     // when the last new row was listed, or the last lane was taken
	took        time.Duration // how long the last poll or quick read took
}

const (
	// The pause before a quick read is busyPause. When the relay has got no new row or lane for
	// idleAfter, it is idlePause.
	busyPause = 100 * time.Millisecond
	idlePause = 500 * time.Millisecond
	idleAfter = 20 * time.Second

	// quickReadFactor limits quick reads to about a tenth of the time.
	quickReadFactor = 10
)

func (p *poll) due(now time.Time) bool { return p.now || !now.Before(p.at) }

func (p *poll) quickReadDue(now time.Time) bool { return p.quickReads && !now.Before(p.quickReadAt) }

// planQuickRead schedules the next quick read. took is the duration of the read that just ended.
func (p *poll) planQuickRead(took time.Duration, now time.Time) {
	if !p.quickReads {
		return
	}

	pause := busyPause
	if now.Sub(p.busyAt) > idleAfter {
		pause = idlePause
	}

	// One slow answer says little about the database, so the faster of the last two counts.
	usual := min(took, p.took)
	p.quickReadAt = now.Add(max(pause, p.min, quickReadFactor*usual))
	p.took = took
}

// listed schedules the next poll, after a page with this number of new rows. If the table may
// have more rows, the next poll is due at once.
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
