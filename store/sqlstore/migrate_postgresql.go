package sqlstore

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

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

const (
	// tableWaitPostgreSQL bounds the wait of ALTER for open transactions. Meanwhile all
	// new statements on its table wait too.
	tableWaitPostgreSQL = 100 * time.Millisecond
	// buildStart is how long a process may take from its decision to build an index to
	// the start of the build. If it takes longer, two builds can meet. The server then
	// ends one of them as a deadlock, and migrate tries again.
	buildStart = 100 * time.Millisecond
	// buildPoll is how often a process asks whether the build of another one has ended.
	buildPoll = 250 * time.Millisecond
)

var (
	addsIndex  = regexp.MustCompile(`(?m)^CREATE INDEX (IF NOT EXISTS (\w+) .*)`)
	addsColumn = regexp.MustCompile(`(?m)^  ADD COLUMN IF NOT EXISTS (\w+) `)
)

// migrationLock is the key of the advisory lock that released versions of
// sqlstore take on PostgreSQL. The key of released versions of pgxstore is made
// from the schema's name.
const migrationLock = 0x79656b626172 // "yekbar"

func (s *Store) migrationLockName() string { return "yekbar migrate " + s.names.SchemaName() }

// lockMigration waits for other processes that migrate. On PostgreSQL it takes
// the locks of both stores, in this order, because released versions can run at
// the same time during a deploy. On SQLite the transaction is the lock.
func (t *transaction) lockMigration() error {
	if t.store.dialect != PostgreSQL {
		return nil
	}
	const lockName = "SELECT pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended($1::pg_catalog.text, 0))"
	_, err := t.tx.ExecContext(private(t.ctx), lockName, t.store.migrationLockName())
	if err == nil {
		_, err = t.tx.ExecContext(private(t.ctx), fmt.Sprintf("SELECT pg_catalog.pg_advisory_xact_lock(%d)", migrationLock))
	}
	return err
}

// A step is the next thing to do before the transaction of a migration.
type step struct {
	table   string // in SQL
	inside  string // a statement for a transaction with the migration's lock
	outside string // a statement for after that transaction
	// With neither statement, the step is to wait for another session.

	patience time.Duration // of a build with a waiter; see migrate_waiter.go
}

// nextStep returns nil if no step is left. It has then marked their statements as done.
func (t *transaction) nextStep(m *migration) (*step, error) {
	if t.store.dialect != PostgreSQL || m.from == 0 {
		return nil, nil
	}
	existing, err := schema.ColumnsAt(schema.PostgreSQL, min(m.from, schema.Version))
	if err != nil {
		return nil, err
	}
	for i, text := range m.statements {
		if !addsIndex.MatchString(text) && !addsColumn.MatchString(text) {
			continue
		}
		table := t.store.tableIn(text)
		if _, exists := existing[table]; !exists {
			continue // this migration creates the table, so no worker uses it
		}
		next, err := t.stepFor(table, text)
		if err != nil {
			return nil, err
		}
		if next == nil {
			m.done[i] = true // even with IF NOT EXISTS it would lock its table
			continue
		}
		busy, err := t.building()
		if err == nil && !busy && wait.For(t.ctx, buildStart) {
			busy, err = t.building()
		}
		if err == nil && !busy { // the build of another process may have begun and ended
			next, err = t.stepFor(table, text)
		}
		if busy || next == nil {
			next = &step{}
		}
		next.table = t.store.sql.Table(table)
		return next, err
	}
	return nil, nil
}

// stepFor returns the next step of one statement, or nil if its work is done.
func (t *transaction) stepFor(table, text string) (*step, error) {
	s := t.store
	index := addsIndex.FindStringSubmatch(text)
	if index == nil { // the statement adds all its columns or none
		found, err := query.Column[string](t.Query, query.Clauses(
			"SELECT a.attname",
			"FROM pg_catalog.pg_attribute a",
			"WHERE a.attrelid = pg_catalog.to_regclass(?) AND a.attname = ?",
		), s.sql.Table(table), addsColumn.FindStringSubmatch(text)[1])
		if err != nil || len(found) > 0 {
			return nil, err
		}
		return &step{inside: text}, nil
	}
	// An interrupted build leaves an invalid index, which IF NOT EXISTS would accept. It
	// gets another name under the migration's lock. So a late DROP can't hit the index
	// that another process has built in the meantime.
	name, leftover := index[2], index[2]+"_unfinished"
	var valid, invalid, renamed bool
	_, err := query.One(t.Query, []any{&valid, &invalid, &renamed}, query.Clauses(
		"SELECT x.indisvalid IS TRUE, x.indisvalid IS FALSE, pg_catalog.to_regclass(?) IS NOT NULL",
		"FROM (SELECT 1) one",
		"LEFT JOIN pg_catalog.pg_index x ON x.indexrelid = pg_catalog.to_regclass(?)",
	), s.sql.Table(leftover), s.sql.Table(name))
	switch {
	case err != nil:
		return nil, err
	case renamed:
		return &step{outside: "DROP INDEX CONCURRENTLY IF EXISTS " + s.sql.Table(leftover)}, nil
	case invalid:
		return &step{inside: "ALTER INDEX " + s.sql.Table(name) + " RENAME TO " + leftover}, nil
	case valid:
		return nil, nil
	}
	return t.buildStep(s.sql.Table(table), index[1])
}

// building reports whether a session builds or drops an index of Yekbar's tables, or
// waits to do so. VACUUM takes the same lock. Autovacuum, which has no user, doesn't
// count: it makes way.
func (t *transaction) building() (busy bool, err error) {
	// Without this, pg_stat_activity would stay as it was at its first use in the transaction.
	if err := t.Exec("SELECT pg_catalog.pg_stat_clear_snapshot()"); err != nil {
		return false, err
	}
	_, err = query.One(t.Query, []any{&busy}, query.Clauses(
		"SELECT COUNT(*) > 0",
		fromSchema,
		"JOIN pg_catalog.pg_locks l ON l.relation = c.oid AND l.mode = 'ShareUpdateExclusiveLock'",
		"JOIN pg_catalog.pg_stat_activity a ON a.pid = l.pid AND a.datname = pg_catalog.current_database() AND a.usesysid IS NOT NULL",
		"WHERE c.relname IN ("+query.Quoted(schema.StoreTables())+")",
	), t.store.names.SchemaName())
	return busy, err
}

// begin does the part of a step that needs the migration's lock.
func (p *step) begin(t *transaction) error {
	if p.inside == "" {
		return nil
	}
	ctx := private(t.ctx)
	return p.failed(ctx, t.store, withLockTimeoutPostgreSQL(ctx, t.tx, tableWaitPostgreSQL, func() error {
		_, err := t.tx.ExecContext(ctx, p.inside)
		return err
	}))
}

// finish does the rest, after COMMIT.
func (p *step) finish(ctx context.Context, s *Store) error {
	if p.outside == "" {
		if p.inside == "" && !wait.For(ctx, buildPoll) {
			return fmt.Errorf("sqlstore: wait for another session, which builds an index of Yekbar's tables, vacuums one, or waits for an advisory lock: %w", ctx.Err())
		}
		return nil
	}
	ctx = yekbar.Outside(ctx)
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return s.connectError(ctx, err)
	}
	defer giveBack(conn)
	stop := p.watch(ctx, s)
	_, err = conn.ExecContext(ctx, p.outside)
	if cancelled := stop(); err != nil && !cancelled { // after a cancellation, the next step decides
		return fmt.Errorf("sqlstore: %w", p.failed(ctx, s, err))
	}
	return nil
}

func (p *step) failed(ctx context.Context, s *Store, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("migration of table %s: %w", p.table, dberr.With(dberr.OfContext(ctx), dberr.With(s.classifyOutage(ctx, nil, err), err)))
}
