package sqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// finishRenames moves the rows of all former names, unless their workers may still need them.
func (s *backend) finishRenames(ctx context.Context, r storage.Registration) error {
	waitsSince := map[string]time.Time{}
	err := s.read(ctx, func(rows *sql.Rows) error {
		var name string
		var at query.Instant
		err := rows.Scan(&name, &at)
		waitsSince[name] = at.Time
		return err
	}, query.Clauses("SELECT consumer_name, "+s.sql.Micros("paused_at"), "FROM "+s.sql.Table(schema.Consumers), "WHERE renamed_to = ?"), r.Consumer)
	if err != nil || len(waitsSince) == 0 {
		return err
	}
	for _, former := range slices.Sorted(maps.Keys(waitsSince)) {
		if since := waitsSince[former]; !since.IsZero() {
			err = s.endWait(ctx, former, r, since)
		}
		if err == nil {
			err = s.moveAll(ctx, former, r.Consumer)
		}
		if err != nil {
			return fmt.Errorf("%w (while moving the rows of its former name %q)", err, former)
		}
	}
	return s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		c, err := t.lockConsumer(r.Consumer)
		if err != nil || c.renamedTo != "" || c.pausedBy != settings.Renamed() {
			return false, err
		}
		return true, t.resume(r.Consumer) // a reversed rename is complete
	})
}

// endWait allows the move from a name that was paused at since, or returns settings.ErrMoveWaits.
func (s *backend) endWait(ctx context.Context, former string, r storage.Registration, since time.Time) error {
	if r.PauseFirst {
		return settings.ErrMoveWaits
	}
	return s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		if err := t.refuseOpenClaims(former, since.Add(settings.RenameNotice)); err != nil {
			return false, err
		}
		return true, t.allowMove(former, r.Consumer)
	})
}

func (t *transaction) allowMove(former, name string) error {
	return t.Exec(query.Clauses("UPDATE "+t.store.sql.Table(schema.Consumers), "SET paused_at = NULL", query.OfConsumer+" AND renamed_to = ?"), former, name)
}

// sqlClaimLock names the advisory lock that transactions share after the SQL function claim.
func (s *backend) sqlClaimLock(consumer string) string {
	return "yekbar claim " + s.names.SchemaName() + " " + consumer
}

// allowMoveAtOnce is allowMove in the transaction of the rename, unless a claim from SQL is open.
// Later ones wait for the lock, and then see the rename.
func (t *transaction) allowMoveAtOnce(former, name string) error {
	if alone, err := t.tryLock(t.store.sqlClaimLock(former)); err != nil || !alone {
		return err
	}
	return t.allowMove(former, name)
}

// tryLock takes an advisory lock of PostgreSQL, if it is free. Elsewhere it always succeeds.
func (t *transaction) tryLock(key string) (alone bool, err error) {
	if t.store.dialect != PostgreSQL {
		return true, nil
	}
	_, err = query.One(t.Query, []any{&alone}, "SELECT pg_catalog.pg_try_advisory_xact_lock(pg_catalog.hashtextextended(?::pg_catalog.text, 0))", key)
	return alone, err
}

// refuseOpenClaims fails while a transaction that began before a time has claims: the move would
// miss them. Only PostgreSQL needs this. SQLite has one writer, and in MariaDB the move's locking
// read waits. PostgreSQL hides when other users' transactions began; they count as a minute old.
// The former name's claims from SQL count at any age.
func (t *transaction) refuseOpenClaims(former string, before time.Time) error {
	if t.store.dialect != PostgreSQL {
		return nil
	}
	pids, err := query.Column[string](t.Query, query.Clauses(
		"SELECT l.pid::text",
		query.FromSchema,
		"JOIN pg_catalog.pg_locks l ON l.relation = c.oid AND l.mode = 'RowExclusiveLock'",
		"JOIN pg_catalog.pg_stat_activity a ON a.pid = l.pid AND a.datname = pg_catalog.current_database()",
		"WHERE c.relname = $2 AND COALESCE(a.xact_start, pg_catalog.now() - INTERVAL '1 minute') < $3",
		"UNION",
		"SELECT l.pid::text",
		"FROM pg_catalog.pg_locks l",
		"JOIN pg_catalog.pg_database d ON d.oid = l.database AND d.datname = pg_catalog.current_database()",
		"WHERE l.locktype = 'advisory' AND l.mode = 'ShareLock' AND l.objsubid = 1", // a bigint, shown in two halves
		"  AND (l.classid::bigint << 32) | l.objid::bigint = pg_catalog.hashtextextended($4::pg_catalog.text, 0)",
	), t.store.names.SchemaName(), schema.ProcessedMessages, t.store.sql.TimeValue(before), t.store.sqlClaimLock(former))
	if err != nil || len(pids) == 0 {
		return err
	}
	return fmt.Errorf("%w: older transactions with claims are open, in the server processes %s; if their clients are gone, end them with pg_terminate_backend",
		settings.ErrMoveWaits, strings.Join(pids, ", "))
}
