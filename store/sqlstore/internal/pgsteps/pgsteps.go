// Package pgsteps chooses the steps that migrate PostgreSQL's tables while workers use them.
//
// On PostgreSQL a migration is one transaction, which keeps its locks until COMMIT. That
// would stop the workers if it changed a table that they use. The migrations mark such
// statements with IF NOT EXISTS. The store executes them first, one step at a time:
//
//   - Columns are added in a transaction of their own, which waits only briefly.
//   - An index is built CONCURRENTLY, which works only outside a transaction.
//
// The catalog says which step is next, so any process can finish an interrupted migration.
//
// No process holds the migration's lock during a build. A session's lock would be lost
// behind PgBouncer. It would also cause a deadlock: a build waits for all statements
// that began before it, also for those that wait for the lock.
package pgsteps

import (
	"context"
	"regexp"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// buildStart is how long a process may take from its decision to build an index to
// the start of the build. If it takes longer, two builds can meet. The server then
// ends one of them as a deadlock, and the store tries again.
const buildStart = 100 * time.Millisecond

var (
	addsIndex  = regexp.MustCompile(`(?m)^CREATE INDEX (IF NOT EXISTS (\w+) .*)`)
	addsColumn = regexp.MustCompile(`(?m)^  ADD COLUMN IF NOT EXISTS (\w+) `)
)

// LockName returns the text whose hash is the key of the migration's advisory lock. It must not
// change, because the release takes the same lock during a deploy.
func LockName(n schema.Names) string { return "yekbar migrate " + n.SchemaName() }

// A Step is the next thing to do before the transaction of a migration.
type Step struct {
	Table   string // in SQL
	Inside  string // a statement for a transaction with the migration's lock
	Outside string // a statement for after that transaction
	// With neither statement, the step is to wait for another session.

	patience time.Duration // of a build with a waiter; see waiter.go
}

// A Planner reads the catalog to find the next step.
type Planner struct {
	Tx  query.Tx // it must have the migration's lock
	SQL query.Dialect
}

// Next returns the next step of a migration that begins at the version from. It returns nil if no
// step is left. done then has the indices of the statements that the steps have replaced.
func (p Planner) Next(ctx context.Context, from int, statements []string, done map[int]bool) (*Step, error) {
	if p.SQL.Kind != schema.PostgreSQL || from == 0 {
		return nil, nil
	}
	existing, err := tablerepair.ColumnsAt(schema.PostgreSQL, min(from, schema.Version))
	if err != nil {
		return nil, err
	}
	for i, text := range statements {
		if !addsIndex.MatchString(text) && !addsColumn.MatchString(text) {
			continue
		}
		table := p.SQL.TableIn(text)
		if _, exists := existing[table]; !exists {
			continue // this migration creates the table, so no worker uses it
		}
		next, err := p.stepFor(table, text)
		if err != nil {
			return nil, err
		}
		if next == nil {
			done[i] = true // even with IF NOT EXISTS it would lock its table
			continue
		}
		busy, err := p.building()
		if err == nil && !busy && wait.For(ctx, buildStart) {
			busy, err = p.building()
		}
		if err == nil && !busy { // the build of another process may have begun and ended
			next, err = p.stepFor(table, text)
		}
		if busy || next == nil {
			next = &Step{}
		}
		next.Table = p.SQL.Table(table)
		return next, err
	}
	return nil, nil
}

// stepFor returns the next step of one statement, or nil if its work is done.
func (p Planner) stepFor(table, text string) (*Step, error) {
	index := addsIndex.FindStringSubmatch(text)
	if index == nil { // the statement adds all its columns or none
		found, err := query.Column[string](p.Tx.Query, query.Clauses(
			"SELECT a.attname",
			"FROM pg_catalog.pg_attribute a",
			"WHERE a.attrelid = pg_catalog.to_regclass(?) AND a.attname = ?",
		), p.SQL.Table(table), addsColumn.FindStringSubmatch(text)[1])
		if err != nil || len(found) > 0 {
			return nil, err
		}
		return &Step{Inside: text}, nil
	}
	// An interrupted build leaves an invalid index, which IF NOT EXISTS would accept. It
	// gets another name under the migration's lock. So a late DROP can't hit the index
	// that another process has built in the meantime.
	name, leftover := index[2], index[2]+"_unfinished"
	var valid, invalid, renamed bool
	_, err := query.One(p.Tx.Query, []any{&valid, &invalid, &renamed}, query.Clauses(
		"SELECT x.indisvalid IS TRUE, x.indisvalid IS FALSE, pg_catalog.to_regclass(?) IS NOT NULL",
		"FROM (SELECT 1) one",
		"LEFT JOIN pg_catalog.pg_index x ON x.indexrelid = pg_catalog.to_regclass(?)",
	), p.SQL.Table(leftover), p.SQL.Table(name))
	switch {
	case err != nil:
		return nil, err
	case renamed:
		return &Step{Outside: "DROP INDEX CONCURRENTLY IF EXISTS " + p.SQL.Table(leftover)}, nil
	case invalid:
		return &Step{Inside: "ALTER INDEX " + p.SQL.Table(name) + " RENAME TO " + leftover}, nil
	case valid:
		return nil, nil
	}
	return p.buildStep(p.SQL.Table(table), index[1])
}

// building reports whether a session builds or drops an index of Yekbar's tables, or
// waits to do so. VACUUM takes the same lock. Autovacuum, which has no user, doesn't
// count: it makes way.
func (p Planner) building() (busy bool, err error) {
	// Without this, pg_stat_activity would stay as it was at its first use in the transaction.
	if err := p.Tx.Exec("SELECT pg_catalog.pg_stat_clear_snapshot()"); err != nil {
		return false, err
	}
	_, err = query.One(p.Tx.Query, []any{&busy}, query.Clauses(
		"SELECT COUNT(*) > 0",
		query.FromSchema,
		"JOIN pg_catalog.pg_locks l ON l.relation = c.oid AND l.mode = 'ShareUpdateExclusiveLock'",
		"JOIN pg_catalog.pg_stat_activity a ON a.pid = l.pid AND a.datname = pg_catalog.current_database() AND a.usesysid IS NOT NULL",
		"WHERE c.relname IN ("+query.Quoted(schema.StoreTables())+")",
	), p.SQL.Names.SchemaName())
	return busy, err
}
