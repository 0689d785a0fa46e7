package pgsteps

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// CREATE INDEX CONCURRENTLY waits for all older statements of the database. One of them may
// wait for an advisory lock that the caller of Migrate holds, as migration tools do. That is
// a deadlock which the server can't see. Here, a waiter is a session with such a statement.
//
// If there is a waiter, a small table gets a plain CREATE INDEX. A large one would stop its
// writers for too long, so the migration fails and names the waiter.

const (
	// smallTable is the size in bytes up to which an index takes a fraction of a second.
	smallTable = 8 << 20
	// usualWait is ignored for a large table. A busy service may always have such waiters.
	usualWait = time.Second
	// stuckWait is longer than a handler waits by default.
	stuckWait = 15 * time.Second
	// cancelTimeout bounds the statement that cancels a build.
	cancelTimeout = 5 * time.Second

	// waiters has the columns pid, key and waited, which is in milliseconds. PostgreSQL 13
	// lacks waitstart, and shows query_start only for the user's own sessions.
	waiters = `(
  SELECT l.pid, (l.classid::pg_catalog.int8 << 32) | l.objid::pg_catalog.int8 AS key,
    (1000 * pg_catalog.date_part('epoch', pg_catalog.clock_timestamp() - COALESCE(
      (pg_catalog.to_jsonb(l)->>'waitstart')::pg_catalog.timestamptz, a.query_start, pg_catalog.clock_timestamp())))::pg_catalog.int8 AS waited
  FROM pg_catalog.pg_locks l
  JOIN pg_catalog.pg_stat_activity a ON a.pid = l.pid AND a.datname = pg_catalog.current_database()
  WHERE l.locktype = 'advisory' AND NOT l.granted
) w`
)

// buildStep returns the step that builds an index. index is the text after CREATE INDEX.
func (p Planner) buildStep(table, index string) (*Step, error) {
	var size, pid, ms int64
	if _, err := query.One(p.Tx.Query, []any{&size}, "SELECT COALESCE(pg_catalog.pg_relation_size(pg_catalog.to_regclass(?)), 0)", table); err != nil {
		return nil, err
	}
	found, err := query.One(p.Tx.Query, []any{&pid, &ms}, query.Clauses(
		"SELECT w.pid, w.waited",
		"FROM "+waiters,
		"WHERE w.key <> pg_catalog.hashtextextended(?::pg_catalog.text, 0)", // the migration's lock is free during a build
		"ORDER BY w.waited DESC",
		"LIMIT 1",
	), LockName(p.SQL.Names))
	build := &Step{Outside: "CREATE INDEX CONCURRENTLY " + index, patience: stuckWait}
	switch waited := time.Duration(ms) * time.Millisecond; {
	case err != nil:
		return nil, err
	case size <= smallTable && found:
		return &Step{Inside: "CREATE INDEX " + index}, nil
	case size <= smallTable:
		build.patience = usualWait
	case waited >= stuckWait:
		return nil, fmt.Errorf("%w: can't build an index of table %s while session %d waits for an advisory lock, as it has for %v: "+
			"call Migrate outside your own lock, or end that wait with SELECT pg_cancel_backend(%[3]d), and migrate again",
			yekbar.ErrEnvironment, table, pid, waited.Round(time.Second))
	case waited >= usualWait:
		return &Step{}, nil
	}
	return build, nil
}

// Watch cancels the step's build if it hangs behind a waiter that came after buildStep. For
// that it needs a second connection. stop reports whether it has cancelled the build.
func (s *Step) Watch(ctx context.Context, connect func(context.Context) (*sql.Conn, error)) (stop func() bool) {
	cancelled := false
	stopWatching := wait.Start(ctx, func(ctx context.Context) {
		for s.patience > 0 && !cancelled && wait.For(ctx, usualWait) {
			cancelled = s.cancelIfStuck(ctx, connect)
		}
	})

	return func() bool {
		stopWatching()
		return cancelled
	}
}

// cancelIfStuck ignores errors: the build goes on, and Watch asks again.
func (s *Step) cancelIfStuck(ctx context.Context, connect func(context.Context) (*sql.Conn, error)) (cancelled bool) {
	conn, err := connect(ctx)
	if err != nil {
		return false
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout) // the build may end before this answer comes
	defer cancel()
	err = conn.QueryRowContext(ctx, query.Clauses(
		"SELECT pg_catalog.pg_cancel_backend(b.pid)",
		"FROM pg_catalog.pg_stat_activity b",
		"JOIN "+waiters+" ON w.pid = ANY (pg_catalog.pg_blocking_pids(b.pid))",
		"WHERE b.datname = pg_catalog.current_database() AND b.query = $1 AND w.waited >= $2",
	), s.Outside, s.patience.Milliseconds()).Scan(&cancelled)
	return err == nil && cancelled
}
