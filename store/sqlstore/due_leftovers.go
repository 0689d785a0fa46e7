package sqlstore

import (
	"context"
	"database/sql"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// While a report or a dump holds a snapshot, the index of due messages keeps the entries of
// all messages that have left since. These are leftovers. A search that begins with the oldest
// steps over all of them. So while they are many, a dueSearch skips the due times that it has
// found empty. It goes back by lateCommit after recentRest, and all the way after fullRest.
//
// Skipping delays a very late commit, so it needs evidence. A slow look is only a suspicion: it
// may have waited for the pool, the network, the disk or a processor. The server then times the
// bare walk through the index by its own clock, several times.

const (
	// slowLook is the time from which on a page is slow, and slowLooks how many make a suspicion.
	slowLook  = 5 * time.Millisecond
	slowLooks = 3
	// slowWalk is the least time that each of timedWalks must take. Two are enough if both
	// have taken verySlowWalk.
	slowWalk     = 3 * time.Millisecond
	verySlowWalk = 30 * time.Millisecond
	timedWalks   = 4
	// walkRows is the most messages that a timed walk reads. They take far less than slowWalk.
	walkRows = 128

	// suspicionRest is the pause after a suspicion that was not confirmed.
	suspicionRest = 15 * time.Second
	// evidenceLasts is how long a search skips before it needs new evidence.
	evidenceLasts = 10 * time.Minute

	recentRest = 500 * time.Millisecond
	// With the 5 s between the looks of an idle worker, a late commit waits less than 30 s.
	fullRest = 24 * time.Second
)

// A walkTimer returns the database's time before and after it has found the rows of a page.
type walkTimer func(dueRequest) (began, ended time.Time, err error)

// leftovers decides whether a search skips.
type leftovers struct {
	slow       int        // slow pages since the last quick search
	suspect    dueRequest // the last of them
	checkAfter time.Time
	skipUntil  time.Time
}

func (l *leftovers) many() bool { return time.Now().Before(l.skipUntil) }

// note notes how long a page took. complete: it has reached the present.
func (l *leftovers) note(r dueRequest, took time.Duration, complete bool) {
	switch {
	case took >= slowLook:
		l.slow++
		l.suspect = r
	case complete && r.after.IsZero():
		l.slow = 0
		l.skipUntil = time.Time{}
	}
}

// check tests a suspicion, if there is one. It also sets the clock, which an empty page can't.
func (l *leftovers) check(timeWalk walkTimer, clock *serverClock) {
	if l.many() {
		l.slow = 0
	}
	if timeWalk == nil || l.slow < slowLooks || time.Now().Before(l.checkAfter) {
		return
	}
	l.slow = 0
	l.checkAfter = time.Now().Add(suspicionRest)

	for walks, verySlow := 0, 0; walks < timedWalks && verySlow < 2; walks++ {
		asked := time.Now()
		began, ended, err := timeWalk(l.suspect)
		if err != nil || ended.Sub(began) < slowWalk {
			return // the look that follows reports a lasting error
		}
		if ended.Sub(began) >= verySlowWalk {
			verySlow++
		}
		clock.set(ended, asked)
	}
	l.skipUntil = time.Now().Add(evidenceLasts)
}

// walkTimerOf returns nil where skipping would gain nothing. SQLite has no leftovers. InnoDB sees
// the end of a window only at the next row that exists, so each window would step over all of them.
func (s *Store) walkTimerOf(ctx context.Context, consumer string, hasHeadStarts bool) walkTimer {
	if s.dialect == SQLite || s.dialect == MariaDB && hasHeadStarts {
		return nil
	}

	return func(r dueRequest) (began, ended time.Time, err error) {
		page, args := s.oldestDue(consumer, r, strconv.Itoa(min(r.rows, walkRows)))
		times, err := query.All(s.reader(ctx), func(rows *sql.Rows) (at query.Instant, err error) {
			err = rows.Scan(&at, new(int))
			return at, err
		}, query.Clauses(
			"SELECT "+s.runningClock()+", 0",
			"UNION ALL",
			"SELECT "+s.runningClock()+", COUNT(*) FROM (SELECT h.due_at "+page+") walked",
		), args...)
		if len(times) != 2 {
			return began, ended, err
		}
		return times[0].Time, times[1].Time, nil
	}
}

// runningClock selects the database's time for a query.Instant. It moves on during a statement.
func (s *Store) runningClock() string {
	if s.dialect == MariaDB { // only SYSDATE moves, and it has the session's time zone
		return s.sql.Micros(s.sql.Now()) + " + TIMESTAMPDIFF(MICROSECOND, NOW(6), SYSDATE(6))"
	}
	return s.sql.Micros(s.sql.Now())
}
