package sqlstore

import (
	"cmp"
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
//
// PostgreSQL visits a page of the table for each leftover. A sweep is a walk that visits each page
// only once, with a bitmap. It reads all due messages, so it is only for searches without a backlog.

const (
	// slowLook is the time from which on a page is slow. slowLooks of them make a suspicion, and so
	// does a single one that takes verySlowLook.
	slowLook     = 5 * time.Millisecond
	verySlowLook = 25 * time.Millisecond
	slowLooks    = 3
	// slowWalk is the least time that each of timedWalks must take. Two are enough if both
	// have taken verySlowWalk.
	slowWalk     = time.Millisecond
	verySlowWalk = 10 * time.Millisecond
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

// A walkTimer has the database find the rows of a page, and take none.
type walkTimer func(r dueRequest, sweep bool) (walk, error)

type walk struct {
	began, ended time.Time // by the database's clock
	oldest       time.Time // the earliest due time that it has found; zero: it found no message
}

func (w walk) took() time.Duration { return w.ended.Sub(w.began) }

// leftovers decides whether a search skips.
type leftovers struct {
	slow       int        // slow pages since the last quick search
	suspect    dueRequest // the last of them
	caughtUp   bool       // the last page has reached the present
	checkAfter time.Time
	skipUntil  time.Time
}

func (l *leftovers) many() bool { return time.Now().Before(l.skipUntil) }

// note notes how long a page took. complete: it has reached the present.
func (l *leftovers) note(r dueRequest, took time.Duration, complete bool) {
	l.caughtUp = complete
	switch {
	case took >= verySlowLook:
		l.slow = slowLooks
		l.suspect = r
	case took >= slowLook:
		l.slow++
		l.suspect = r
	case complete && r.after.IsZero():
		l.slow = 0
		l.skipUntil = time.Time{}
	}
}

// checkLeftovers tests a suspicion, if there is one. It also sets the clock, which an empty page can't.
func (s *dueSearch) checkLeftovers(timeWalk walkTimer) {
	l := &s.leftovers
	if l.many() {
		l.slow = 0
	}
	if timeWalk == nil || l.slow < slowLooks || time.Now().Before(l.checkAfter) {
		return
	}
	l.slow = 0
	l.checkAfter = time.Now().Add(suspicionRest)

	var last walk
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
	if l.suspect.after.IsZero() {
		s.skipTo(last)
	}
}

// sweepFromOldest saves a search that has gone all the way back its expensive first page.
func (s *dueSearch) sweepFromOldest(timeWalk walkTimer) {
	if timeWalk == nil || !s.leftovers.many() || !s.cursor.after().IsZero() {
		return
	}

	// After a quick sweep the page follows, which shows that the leftovers are gone.
	if w, slow := s.walk(timeWalk, dueRequest{rows: 1}); slow {
		s.skipTo(w)
	}
}

func (s *dueSearch) maySweep() bool { return s.leftovers.caughtUp && s.passed <= fewPassed }

// walk reports whether a walk has succeeded, and was slow. The look that follows reports a lasting error.
func (s *dueSearch) walk(timeWalk walkTimer, r dueRequest) (w walk, slow bool) {
	asked := time.Now()
	w, err := timeWalk(r, s.maySweep())
	if err != nil {
		return walk{}, false
	}
	s.clock.set(w.ended, asked)
	return w, w.took() >= slowWalk
}

// skipTo passes the due times that a walk from the oldest has found empty.
func (s *dueSearch) skipTo(w walk) {
	s.cursor.approach(cmp.Or(w.oldest, w.began).Add(-time.Microsecond), w.began)
	s.recent.last = w.began
}

// walkTimerOf returns nil where skipping would gain nothing. SQLite has no leftovers. InnoDB sees
// the end of a window only at the next row that exists, so each window would step over all of them.
func (s *Store) walkTimerOf(ctx context.Context, consumer string, hasHeadStarts bool) walkTimer {
	if s.dialect == SQLite || (s.dialect == MariaDB && hasHeadStarts) {
		return nil
	}

	return func(r dueRequest, sweep bool) (w walk, err error) {
		if !sweep || s.dialect != PostgreSQL {
			return s.timeWalk(s.reader(ctx), "walked", consumer, r)
		}

		err = s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
			err = t.Exec("SELECT pg_catalog.set_config('enable_indexscan', 'off', true), pg_catalog.set_config('enable_seqscan', 'off', true)")
			if err == nil {
				w, err = s.timeWalk(t.Query, "swept", consumer, r)
			}
			return false, err
		})
		return w, err
	}
}

// timeWalk sends a walk. Each name makes a statement of its own, so that a sweep and an ordinary
// walk don't share a prepared plan.
func (s *Store) timeWalk(run query.Func, name, consumer string, r dueRequest) (w walk, err error) {
	page, args := s.oldestDue(consumer, r, strconv.Itoa(min(r.rows, walkRows)))
	err = run(func(rows *sql.Rows) error {
		var at, oldest query.Instant
		err := rows.Scan(&at, &oldest)
		w = walk{began: cmp.Or(w.began, at.Time), ended: at.Time, oldest: oldest.Time}
		return err
	}, query.Clauses(
		"SELECT "+s.runningClock()+", NULL",
		"UNION ALL",
		"SELECT "+s.runningClock()+", "+s.sql.Micros("MIN(due_at)")+" FROM (SELECT h.due_at "+page+") "+name,
	), args...)
	return w, err
}

// runningClock selects the database's time for a query.Instant. It moves on during a statement.
func (s *Store) runningClock() string {
	if s.dialect == MariaDB { // only SYSDATE moves, and it has the session's time zone
		return s.sql.Micros(s.sql.Now()) + " + TIMESTAMPDIFF(MICROSECOND, NOW(6), SYSDATE(6))"
	}
	return s.sql.Micros(s.sql.Now())
}
