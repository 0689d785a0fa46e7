package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"strconv"

	"github.com/yekbar-go/yekbar/store/sqlstore/internal/duesearch"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// This file has the statements with which the package duesearch times a walk through the index of
// due messages. Its file leftovers.go says why.

// walkTimerOf returns nil where skipping would gain nothing. SQLite has no leftovers. InnoDB sees
// the end of a window only at the next row that exists, so each window would step over all of them.
func (s *backend) walkTimerOf(ctx context.Context, consumer string, hasHeadStarts bool) duesearch.WalkTimer {
	if s.dialect == SQLite || (s.dialect == MariaDB && hasHeadStarts) {
		return nil
	}

	return func(r duesearch.Request, sweep bool) (w duesearch.Walk, err error) {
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
func (s *backend) timeWalk(run query.Func, name, consumer string, r duesearch.Request) (w duesearch.Walk, err error) {
	page, args := s.oldestDue(consumer, r, strconv.Itoa(min(r.Rows, duesearch.WalkRows)))
	err = run(func(rows *sql.Rows) error {
		var at, oldest query.Instant
		err := rows.Scan(&at, &oldest)
		w = duesearch.Walk{Began: cmp.Or(w.Began, at.Time), Ended: at.Time, Oldest: oldest.Time}
		return err
	}, query.Clauses(
		"SELECT "+s.runningClock()+", NULL",
		"UNION ALL",
		"SELECT "+s.runningClock()+", "+s.sql.Micros("MIN(due_at)")+" FROM (SELECT h.due_at "+page+") "+name,
	), args...)
	return w, err
}

// runningClock selects the database's time for a query.Instant. It moves on during a statement.
func (s *backend) runningClock() string {
	if s.dialect == MariaDB { // only SYSDATE moves, and it has the session's time zone
		return s.sql.Micros(s.sql.Now()) + " + TIMESTAMPDIFF(MICROSECOND, NOW(6), SYSDATE(6))"
	}
	return s.sql.Micros(s.sql.Now())
}
