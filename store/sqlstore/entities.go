package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sqlerror"
	"github.com/yekbar-go/yekbar/store/schema"
)

// This file keeps the rows of entity_versions: see yekbar.Config.Entity.

const (
	entitiesVersion = 6
	ofEntity        = "WHERE consumer_name = ? AND entity = ?"
)

var (
	_ yekbar.EntityStore   = (*Store)(nil)
	_ yekbar.EntitySession = (*txSession)(nil)
)

// RaiseVersions implements yekbar.EntitySession.
func (s *txSession) RaiseVersions(ctx context.Context, consumer string, es []yekbar.StoredEntity, wait time.Duration) ([]yekbar.Entity, error) {
	defer s.ownRole(ctx)()
	stored, err := s.store.raiseVersions(private(ctx), s.tx, consumer, es, wait)
	if err != nil {
		return nil, s.failed("raise the versions of entities", schema.EntityVersions, err)
	}
	return stored, nil
}

func (s *Store) raiseVersions(ctx context.Context, tx *sql.Tx, consumer string, es []yekbar.StoredEntity, wait time.Duration) (stored []yekbar.Entity, err error) {
	read := func(text string, args []any) error {
		rows, err := tx.QueryContext(ctx, text, args...)
		return each(rows, err, func(rows *sql.Rows) error {
			var e yekbar.Entity
			var raisedBy string
			err := rows.Scan(&e.Name, &e.Version, &e.IsTime, &raisedBy)
			if i := slices.IndexFunc(es, func(asked yekbar.StoredEntity) bool { return asked.Name == e.Name }); i >= 0 {
				es[i].MessageID = raisedBy
			}
			stored = append(stored, e)
			return err
		})
	}
	if s.dialect == PostgreSQL {
		err = read(s.sql.raiseVersions, schema.RaiseVersionsArgs(consumer, es, wait))
		return stored, err
	}
	err = s.withLockTimeout(ctx, tx, wait, func() error {
		for some := range slices.Chunk(es, moveBatch) {
			if err := s.upsertEntities(ctx, tx, consumer, some); err != nil {
				return err
			}
			// MySQL has no RETURNING. FOR UPDATE reads the newest row, not the snapshot's.
			among, args := amongEntities(consumer, some)
			if err := read(clauses("SELECT entity, version, is_time, message_id", "FROM "+s.table(schema.EntityVersions), s.dialect.byID(), among, s.dialect.forUpdate()), args); err != nil {
				return err
			}
		}
		return nil
	})
	return stored, err
}

// upsertEntities raises versions on MariaDB and SQLite.
func (s *Store) upsertEntities(ctx context.Context, tx *sql.Tx, consumer string, es []yekbar.StoredEntity) error {
	d := s.dialect
	var rows, set []string
	var args []any
	for _, e := range es {
		rows, args = append(rows, "("+marks(5)+", "+d.now()+")"), append(args, consumer, e.Name, e.Version, e.IsTime, e.MessageID)
	}
	higher := d.newValue("is_time") + " = is_time AND " + d.newValue("version") + " > version"
	for _, column := range []string{"message_id", "raised_at", "version"} { // version comes last: MariaDB assigns one after the other
		set = append(set, column+" = CASE WHEN "+higher+" THEN "+d.newValue(column)+" ELSE "+column+" END")
	}
	_, err := tx.ExecContext(ctx, clauses(
		"INSERT INTO "+s.table(schema.EntityVersions)+" (consumer_name, entity, version, is_time, message_id, raised_at)",
		"VALUES "+strings.Join(rows, ", "),
		d.onConflict("consumer_name, entity")+strings.Join(set, ",\n  "),
	), args...)
	return err
}

func amongEntities(consumer string, es []yekbar.StoredEntity) (clause string, args []any) {
	args = []any{consumer}
	for _, e := range es {
		args = append(args, e.Name)
	}
	return ofConsumer + " AND entity IN (" + marks(len(es)) + ")", args
}

// Record implements yekbar.EntitySession.
func (s *txSession) Record(ctx context.Context, e yekbar.AuditEntry) error {
	defer s.ownRole(ctx)()
	r := s.store.auditRow(&e, false)
	if err := s.exec(ctx, r.insert(s.store.table(schema.AuditLog), 1), r.args...); err != nil {
		return s.failed("write to the audit log", schema.AuditLog, err)
	}
	return nil
}

// Entities implements yekbar.EntityStore. Without a name it reads all rows of the consumer.
func (s *Store) Entities(ctx context.Context, consumer, name string, limit int) (es []yekbar.StoredEntity, err error) {
	w := where{conditions: []string{"consumer_name = ?"}, args: []any{consumer}}
	w.equal("entity", name)
	if err = s.needVersion(ctx, entitiesVersion); err == nil {
		es, err = s.entities(s.reader(ctx), clauses(w.text(), "ORDER BY version DESC, entity", "LIMIT ?"), append(w.args, limit)...)
	}
	if err != nil {
		return nil, fmt.Errorf("sqlstore: read the versions of entities: %w", err)
	}
	return es, nil
}

// entities reads rows. rest has the clauses after FROM.
func (s *Store) entities(query queryFunc, rest string, args ...any) (es []yekbar.StoredEntity, err error) {
	err = query(func(rows *sql.Rows) error {
		var e yekbar.StoredEntity
		var at instant
		err := rows.Scan(&e.Name, &e.Version, &e.IsTime, &e.MessageID, &at)
		e.At = at.Time
		es = append(es, e)
		return err
	}, clauses("SELECT entity, version, is_time, message_id, "+s.dialect.micros("raised_at"), "FROM "+s.table(schema.EntityVersions), rest), args...)
	return es, err
}

// ResetEntity implements yekbar.EntityStore. It waits up to 5 s for a handler of the entity.
func (s *Store) ResetEntity(ctx context.Context, consumer string, from yekbar.Entity, to *yekbar.Entity, by yekbar.Actor) error {
	if err := s.needVersion(ctx, entitiesVersion); err != nil {
		return fmt.Errorf("sqlstore: reset an entity: %w", err)
	}
	table, entry := s.table(schema.EntityVersions), yekbar.AuditEntry{Action: "reset", Consumer: consumer, By: by, Detail: schema.ResetDetail(from, to)}
	return s.act(ctx, entry, func(t *transaction, e *yekbar.AuditEntry) error {
		var found []yekbar.StoredEntity
		err := s.withLockTimeout(private(t.ctx), t.tx, defaultWait, func() (err error) {
			found, err = s.entities(t.query, ofEntity+s.dialect.forUpdate(), consumer, from.Name)
			return err
		})
		if err != nil {
			return err
		}
		if len(found) == 0 || found[0].Entity != from {
			return yekbar.ErrChanged
		}
		if e.MessageID = found[0].MessageID; to == nil {
			return t.exec(clauses("DELETE FROM "+table, ofEntity), consumer, from.Name)
		}
		return t.exec(clauses(
			"UPDATE "+table,
			"SET version = ?, is_time = ?, message_id = '', raised_at = "+s.dialect.now(),
			ofEntity,
		), to.Version, to.IsTime, consumer, from.Name)
	})
}

// reachesEntities reports whether the table exists and the user may read it. A consumer
// without Config.Entity needs neither, also when it is renamed.
func (s *Store) reachesEntities(ctx context.Context) (bool, error) {
	_, err := s.Entities(ctx, "", "", 1)
	state, _ := sqlerror.State(err)
	if number, _ := sqlerror.Number(err); errors.Is(err, yekbar.ErrNotMigrated) || state == permissionDenied || number == accessDenied {
		return false, nil
	}
	return err == nil, err
}

// moveEntities moves some entities to a consumer's new name.
func (t *transaction) moveEntities(former, name string) (int, error) {
	s := t.store
	es, err := s.entities(t.query, clauses(ofConsumer, "ORDER BY entity", "LIMIT ?", s.dialect.forUpdate()), former, moveBatch)
	if err != nil || len(es) == 0 {
		return 0, err
	}
	if _, err := s.raiseVersions(private(t.ctx), t.tx, name, es, defaultWait); err != nil {
		return 0, s.ownError(t, schema.EntityVersions, err)
	}
	among, args := amongEntities(former, es)
	return len(es), t.exec(clauses("DELETE FROM "+s.table(schema.EntityVersions), among), args...)
}
