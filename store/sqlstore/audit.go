package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"iter"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/messageids"
	"github.com/yekbar-go/yekbar/store/schema"
)

// historyVersion is the version of the tables from which the audit log keeps batches,
// and the errors that an action erases.
const historyVersion = 5

// unindexed returns the column action as an expression. Queries about some messages use it:
// with old statistics a planner would prefer the index by action, and read all its entries.
func unindexed(action string) string { return "NULLIF(" + action + ", '')" }

// keepsHistory reports whether the tables have historyVersion. Call it outside of
// transactions.
func (s *Store) keepsHistory(ctx context.Context) (bool, error) {
	return s.hasVersion(ctx, historyVersion)
}

// Record implements yekbar.OperatorStore.
func (s *Store) Record(ctx context.Context, e yekbar.AuditEntry) error {
	return s.act(ctx, e, func(*transaction, *yekbar.AuditEntry) error { return nil })
}

// log writes an entry to the audit log. history is the result of keepsHistory.
func (t *transaction) log(e *yekbar.AuditEntry, history bool) error {
	r := t.store.auditRow(e, history)
	return t.exec(r.insert(t.store.table(schema.AuditLog), 1), r.args...)
}

func (s *Store) auditRow(e *yekbar.AuditEntry, history bool) (r newRow) {
	r.set("actor, reason", marks(2), schema.EncodeText(e.By.Name), schema.EncodeText(e.By.Reason))
	r.set("action, consumer_name, message_id, detail", marks(4), e.Action, e.Consumer, loggedID(e.MessageID), bytesOrNull(e.Detail))
	if history && e.Batch != "" {
		r.set("batch", "?", e.Batch)
	}
	if history && e.HeldAs != "" {
		r.set("errors, attempts, held_at, held_as", marks(4), schema.EncodeErrors(e.Errors), e.Attempts, s.timeValue(e.HeldAt), e.HeldAs)
	}
	return r
}

// loggedID returns an ID as the audit log stores it. An ID of the outbox can be too long for
// the column or its index. Readers look for both forms: earlier releases stored it whole if it fitted.
func loggedID(id string) string {
	if len(id) > maxMessageID {
		return messageids.Key("", "", id)
	}
	return id
}

// namesOf returns the name of a consumer and its former names, which the audit log keeps.
func (s *Store) namesOf(query queryFunc, consumer string) ([]any, error) {
	names := []any{consumer}
	err := query(func(rows *sql.Rows) error {
		var name string
		err := rows.Scan(&name)
		names = append(names, name)
		return err
	}, clauses("SELECT consumer_name", "FROM "+s.table(schema.Consumers), "WHERE renamed_to = ?"), consumer)
	return names, err
}

// Audit implements yekbar.OperatorStore. It reads in pages of 100.
func (s *Store) Audit(ctx context.Context, f yekbar.AuditFilter) iter.Seq2[*yekbar.AuditEntry, error] {
	return list(f.Limit, auditPage, func(n int) ([]*yekbar.AuditEntry, error) {
		es, err := s.auditPage(ctx, f, n)
		if err != nil {
			return nil, fmt.Errorf("sqlstore: list the audit log: %w", err)
		}
		if len(es) > 0 {
			f.After = es[len(es)-1].ID
		}
		return es, nil
	})
}

func (s *Store) auditPage(ctx context.Context, f yekbar.AuditFilter, n int) (es []*yekbar.AuditEntry, err error) {
	err = s.needVersion(ctx, historyVersion)
	history := err == nil
	if !history && (f.Batch != "" || !errors.Is(err, yekbar.ErrNotMigrated)) {
		return nil, err
	}
	var w where
	w.equal("consumer_name", f.Consumer)
	if hash := loggedID(f.MessageID); hash != f.MessageID {
		w.conditions, w.args = append(w.conditions, "message_id IN (?, ?)"), append(w.args, f.MessageID, hash)
	} else {
		w.equal("message_id", f.MessageID)
	}
	w.equal("batch", f.Batch)
	w.before("id", f.After)
	hint := ""
	if f.Consumer != "" && f.After > 0 && f.MessageID+f.Batch == "" {
		hint = s.dialect.forceIndex("`consumer`") // otherwise each page begins at the newest entry
	}
	err = s.read(ctx, func(rows *sql.Rows) error {
		e, err := scanAudit(rows)
		e.MessageID = cmp.Or(f.MessageID, e.MessageID)
		es = append(es, e)
		return err
	}, clauses(
		"SELECT "+s.dialect.auditColumns(!f.NoDetail, history),
		"FROM "+s.table(schema.AuditLog),
		hint,
		w.text(),
		"ORDER BY id DESC",
		"LIMIT ?",
	), append(w.args, n)...)
	return es, err
}

// auditColumns are the columns that scanAudit reads. NULL stands for those left out.
func (d Dialect) auditColumns(detail, history bool) string {
	detailColumn, historyColumns := "NULL", "NULL, NULL, NULL, NULL, NULL"
	if detail {
		detailColumn = d.bytes("detail")
	}
	if history {
		historyColumns = "batch, errors, attempts, " + d.micros("held_at") + ", held_as"
	}
	return "id, " + d.micros("acted_at") + ", actor, reason, action, consumer_name, message_id, " + detailColumn + ",\n  " + historyColumns
}

// scanAudit scans auditColumns, and the columns after them into more.
func scanAudit(rows *sql.Rows, more ...any) (*yekbar.AuditEntry, error) {
	var (
		e                   yekbar.AuditEntry
		at, heldAt          instant
		batch, errs, heldAs sql.NullString
		attempts            sql.Null[int]
	)
	err := rows.Scan(append([]any{
		&e.ID, &at, encoded{&e.By.Name}, encoded{&e.By.Reason}, &e.Action, &e.Consumer, &e.MessageID, &e.Detail,
		&batch, &errs, &attempts, &heldAt, &heldAs,
	}, more...)...)
	if err == nil && errs.Valid {
		e.Errors, err = schema.DecodeErrors(errs.String)
	}
	e.At, e.Batch, e.Attempts, e.HeldAt, e.HeldAs = at.Time, batch.String, attempts.V, heldAt.Time, heldAs.String
	return &e, err
}
