package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// PlanEffect implements storage.Session.
func (s *txSession) PlanEffect(ctx context.Context, h *yekbar.HeldMessage, wait time.Duration) (yekbar.Claimed, error) {
	if err := s.keepOnOneShard(ctx); err != nil {
		return yekbar.Claimed{}, err
	}
	defer s.ownRole(ctx)()
	failed := func(table string, err error) (yekbar.Claimed, error) {
		return yekbar.Claimed{}, s.failed(fmt.Sprintf("plan effect %q of %q", h.MessageID, h.Consumer), table, err)
	}
	if h.State != yekbar.StateParked {
		return failed("", fmt.Errorf("its state is %q; use %q", h.State, yekbar.StateParked))
	}

	plan := s.planStepByStep
	if s.store.dialect == PostgreSQL {
		plan = s.planPostgreSQL
	}
	claim := claimOfHeld(h, wait)
	got, table, err := plan(ctx, h, claim)
	if err != nil {
		return failed(table, err)
	}

	if t := s.store.transactionOf(s.tx); t != nil && got.Fresh {
		t.planned.Store(h.Consumer, nil)
	}
	return got, nil
}

// planStepByStep plans an effect on MariaDB, MySQL and SQLite, where a statement writes only one table.
func (s *txSession) planStepByStep(ctx context.Context, h *yekbar.HeldMessage, claim yekbar.Claim) (got yekbar.Claimed, failedTable string, err error) {
	if h.Ordered {
		if err := s.lockKeys(ctx, []*yekbar.Message{&h.Message}); err != nil {
			return got, schema.OutboxLocks, err
		}
	}

	c, err := s.store.claim(ctx, s.tx, []yekbar.Claim{claim}, yekbar.StateParked, 0)
	if err != nil {
		return got, schema.ProcessedMessages, err
	}
	got = c.claimed[0]
	if !got.Fresh {
		return got, "", nil
	}

	failedTable, err = s.insertPlanned(ctx, h)
	return got, failedTable, err
}

// EndEffect implements storage.Session.
func (s *txSession) EndEffect(ctx context.Context, consumer, messageID string) error {
	defer s.ownRole(ctx)()
	err := s.exec(ctx, query.Clauses("DELETE FROM "+s.store.sql.Table(schema.EffectCalls), query.OfMessage), consumer, messageID)
	if err != nil {
		return s.failed(fmt.Sprintf("delete the calls of effect %q of %q", messageID, consumer), schema.EffectCalls, err)
	}
	return nil
}

// ReadWatermark implements storage.Session.
func (s *txSession) ReadWatermark(ctx context.Context, consumer string) (time.Time, error) {
	defer s.ownRole(ctx)()
	var watermark query.Instant
	text := query.Clauses("SELECT "+s.store.sql.Micros("MAX(watermark)"), "FROM "+s.store.sql.Table(schema.Consumers), query.OfConsumer)
	if err := s.tx.QueryRowContext(private(ctx), s.store.sql.Rebind(text), consumer).Scan(&watermark); err != nil {
		return time.Time{}, s.failed(fmt.Sprintf("read the watermark of consumer %q", consumer), schema.Consumers, err)
	}
	return watermark.Time, nil
}

// BeginCall implements storage.Backend. All callers lock the parked message first.
// So they read the record one after the other, and wait for a transaction that
// applies the effect.
func (s *backend) BeginCall(ctx context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (c storage.EffectCalls, begun bool, err error) {
	err = s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		h, err := t.lockHeld(consumer, messageID)
		if err == nil && (h == nil || h.State != yekbar.StateParked) {
			err = yekbar.ErrNotHeld
		}
		if err = cmp.Or(err, storage.CheckVersion(version, h)); err != nil {
			return false, err
		}
		// With a record, the next statement also reads the database's clock and the alarm.
		if err := t.ensureRow(schema.EffectCalls, []string{"consumer_name", "message_id"}, consumer, messageID); err != nil {
			return false, err
		}
		c, err = t.lockCallsUnlessAlarm(consumer, messageID)
		if err != nil || !c.Begin(repeat) {
			return false, err
		}
		begun = true
		return true, t.setCalls(consumer, messageID, c)
	})
	if err != nil {
		return storage.EffectCalls{}, false, fmt.Errorf("sqlstore: begin the call of effect %q of %q: %w", messageID, consumer, err)
	}
	return c, begun, nil
}

// UndoCalls implements storage.Backend.
func (s *backend) UndoCalls(ctx context.Context, consumer, messageID string, c storage.EffectCalls) (undone bool, err error) {
	err = s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		stored, found, err := t.lockCalls(consumer, messageID)
		if err != nil || !found || stored.Calls != c.Calls {
			return false, err
		}
		undone = true
		return true, t.setCalls(consumer, messageID, undo(stored))
	})
	if err != nil {
		return false, fmt.Errorf("sqlstore: record that the calls of effect %q of %q did nothing: %w", messageID, consumer, err)
	}
	return undone, nil
}

func undo(c storage.EffectCalls) storage.EffectCalls {
	c.Undone = c.Calls
	c.BegunAt = time.Time{}
	return c
}

// SetAnswer implements storage.Backend.
func (s *backend) SetAnswer(ctx context.Context, consumer, messageID string, answer []byte) error {
	err := s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		return true, t.Exec(query.Clauses("UPDATE "+s.sql.Table(schema.EffectCalls), "SET answer = ?", query.OfMessage), notNull(answer), consumer, messageID)
	})
	if err != nil {
		return fmt.Errorf("sqlstore: store the answer to effect %q of %q: %w", messageID, consumer, err)
	}
	return nil
}

// notNull returns an empty slice for nil, which drivers would write as NULL.
func notNull(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}

// lockCalls reads the record of an effect's calls, if there is one, and keeps others
// from changing it until the transaction ends.
func (t *transaction) lockCalls(consumer, messageID string) (c storage.EffectCalls, found bool, err error) {
	d := t.store.sql
	err = t.Query(func(rows *sql.Rows) error {
		found = true
		return scanCalls(rows, &c)
	}, query.Clauses("SELECT "+d.callColumns(), "FROM "+t.store.sql.Table(schema.EffectCalls), query.OfMessage, d.ForUpdate()), consumer, messageID)
	return c, found, err
}

// lockCallsUnlessAlarm is lockCalls, but fails while the alarm of a restore holds the effect. It
// reads the alarm in the same statement, to save each call a round trip.
func (t *transaction) lockCallsUnlessAlarm(consumer, messageID string) (c storage.EffectCalls, err error) {
	d := t.store.sql
	newestAlarm := query.Clauses(
		"SELECT "+d.Bytes("detail"),
		"FROM "+d.Table(schema.AuditLog)+" a",
		d.ForceIndex("`message`"),
		"WHERE a.consumer_name = '"+audit.Everyone+"' AND a.message_id = '"+audit.Alarm+"'",
		"ORDER BY a.id DESC",
		"LIMIT 1",
	)

	var alarm []byte
	err = t.Query(func(rows *sql.Rows) error {
		return scanCalls(rows, &c, &alarm)
	}, query.Clauses("SELECT "+d.callColumns()+", ("+newestAlarm+")", "FROM "+d.Table(schema.EffectCalls), query.OfMessage, d.ForUpdate()), consumer, messageID)
	if err != nil {
		return c, err
	}
	return c, recovery.CheckCall(alarm, consumer)
}

// setCalls writes the record that lockCalls has read.
func (t *transaction) setCalls(consumer, messageID string, c storage.EffectCalls) error {
	d, value := t.store.sql, t.store.sql.TimeValue
	var key any // NULL
	if c.Key != "" {
		key = sqlvalue.EncodeText(c.Key)
	}
	columns := []string{"calls", "undone", "begun_at", "called_at", "answer", "call_key"}
	set := make([]string, len(columns))
	for i, column := range columns {
		set[i] = column + " = " + d.NewValue(column)
	}
	return t.Exec(query.Clauses(
		"INSERT INTO "+t.store.sql.Table(schema.EffectCalls)+" (consumer_name, message_id, "+strings.Join(columns, ", ")+")",
		"VALUES ("+sqltext.Marks(2+len(columns))+")",
		d.OnConflict("consumer_name, message_id")+strings.Join(set, ", "),
	), consumer, messageID, c.Calls, c.Undone, value(c.BegunAt), value(c.CalledAt), query.BytesOrNull(c.Answer), key)
}

// callColumns are the columns that scanCalls reads.
func (s statements) callColumns() string {
	return "calls, undone, " + s.Micros("begun_at") + ", " + s.Micros("called_at") + ", " + s.Micros(s.Clock()) + ", " + s.Bytes("answer") + ", call_key"
}

// scanCalls scans callColumns, and the columns after them into more.
func scanCalls(rows *sql.Rows, c *storage.EffectCalls, more ...any) error {
	var begun, called, now query.Instant
	err := rows.Scan(append([]any{&c.Calls, &c.Undone, &begun, &called, &now, &c.Answer, query.Encoded(&c.Key)}, more...)...)
	c.BegunAt = begun.Time
	c.CalledAt = called.Time
	c.Now = now.Time
	return err
}
