package relayqueue

import (
	"context"
	"database/sql"
	"fmt"
	"iter"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/heldcopy"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// Rows implements outboxtable.Queue. It reads pages of 20 rows.
func (q Queue) Rows(ctx context.Context, f outboxtable.Filter) iter.Seq2[*outboxtable.Row, error] {
	return q.rows(ctx, f, query.MessagePage, true)
}

// rows lists rows in pages, with or without their content.
func (q Queue) rows(ctx context.Context, f outboxtable.Filter, page int, content bool) iter.Seq2[*outboxtable.Row, error] {
	return query.Pages(f.Limit, page, func(n int) ([]*outboxtable.Row, error) {
		rows, err := q.page(ctx, f, n, content)
		if err != nil {
			return nil, fmt.Errorf("sqlstore: outbox: list rows: %w", err)
		}
		if len(rows) > 0 {
			f.After = rows[len(rows)-1].Position
		}
		return rows, nil
	})
}

func (q Queue) page(ctx context.Context, f outboxtable.Filter, n int, content bool) ([]*outboxtable.Row, error) {
	from, args, err := q.listedRows(ctx, f, n)
	if err != nil {
		return nil, err
	}
	d := q.sql
	columns := rowColumns(d) + ", 0"
	if !content {
		columns = headColumns + ", '[]', NULL, " + d.Size("m.payload")
	}
	return query.All(query.Reader(ctx, q.db), func(rows *sql.Rows) (*outboxtable.Row, error) {
		var (
			row              outboxtable.Row
			errors           string
			due, added, sent query.Instant
		)
		err := scanRow(&row, (*query.Integer)(&row.Size), &row.State, &errors, &due, &added, &sent, &row.Held)(rows)
		if err == nil {
			row.Errors, err = sqlvalue.DecodeErrors(errors)
		}
		if row.State == "held" || row.State == "scheduled" {
			row.State = outboxtable.Waiting
		}
		row.Due = due.Time
		row.AddedAt = added.Time
		row.SentAt = sent.Time
		return &row, err
	}, "SELECT "+columns+", m.state, m.errors, "+d.Micros("COALESCE(m.due_at, CASE WHEN m.state = 'held' THEN k.due_at END)")+", "+d.Micros("m.added_at")+", "+d.Micros("m.sent_at")+
		", CASE WHEN m.state = 'held' OR m.state = 'waiting' AND m.position > k.allowed THEN 1 ELSE 0 END"+
		" FROM ("+from+") listed CROSS JOIN "+q.sql.Table(schema.OutboxMessages)+" m LEFT JOIN "+q.sql.Table(schema.OutboxKeys)+" k ON k.key_hash = m.key_hash"+
		" WHERE m.position = listed.position ORDER BY m.position", args...)
}

// Retry implements outboxtable.Queue.
func (q Queue) Retry(ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error {
	return q.act(ctx, audit.OutboxRetry, position, version, by, func(t queueTx, _ *yekbar.AuditEntry, key []byte) error {
		state, n := "'scheduled'", 0
		if key != nil {
			held, err := query.One(t.Query, []any{&n}, "SELECT 1 FROM "+t.sql.Table(schema.OutboxKeys)+" WHERE key_hash = ?"+t.sql.ForUpdate(), key)
			if err != nil {
				return err
			}
			if held {
				state = "'held'" // the key's later rows wait for it
				err = t.Exec("UPDATE "+t.sql.Table(schema.OutboxKeys)+" SET due_at = "+t.sql.Now()+", released = ?, allowed = CASE WHEN allowed < ? THEN allowed ELSE ? END WHERE key_hash = ?", false, position, position, key)
				if err != nil {
					return err
				}
			}
		}
		// A waiting row keeps its state. A relay may have listed it, and would go on without it.
		return t.Exec("UPDATE "+t.sql.Table(schema.OutboxMessages)+" SET state = CASE WHEN state = 'waiting' THEN state ELSE "+state+" END, attempts = 0, errors = ?, due_at = "+t.sql.Now()+" WHERE position = ?", sqlvalue.EncodeErrors(nil), position)
	})
}

// Discard implements outboxtable.Queue. The audit log keeps a copy of the
// message, for Restore.
func (q Queue) Discard(ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error {
	return q.act(ctx, audit.OutboxDiscard, position, version, by, func(t queueTx, e *yekbar.AuditEntry, key []byte) (err error) {
		if e.Detail, err = t.copyOf(position); err != nil {
			return err
		}
		if key != nil {
			if err := t.releaseKeys([]any{key, position}); err != nil {
				return err
			}
		}
		return t.Exec("DELETE FROM "+t.sql.Table(schema.OutboxMessages)+" WHERE position = ?", position)
	})
}

// copyOf returns a message as the audit log keeps it. It is nil for one that
// can't be decoded.
func (t queueTx) copyOf(position int64) (detail []byte, err error) {
	err = t.Query(func(rows *sql.Rows) error {
		var row outboxtable.Row
		err := scanRow(&row)(rows)
		if err == nil && row.Unreadable == nil {
			detail, err = heldcopy.Encode(&yekbar.HeldMessage{MessageID: row.Message.ID, Message: row.Message, Fingerprint: row.Message.Fingerprint()})
		}
		return err
	}, "SELECT "+rowColumns(t.sql)+" FROM "+t.sql.Table(schema.OutboxMessages)+" m WHERE m.position = ?", position)
	return detail, err
}

// Restore implements outboxtable.Queue.
func (q Queue) Restore(ctx context.Context, messageID string, by yekbar.Actor) error {
	discards := "action = '" + strings.Join(audit.With(audit.OutboxCopy), "' OR action = '") + "'"
	moves := query.Quoted(audit.Where(audit.Action.MovesOutgoing))
	err := q.db.Act(ctx, yekbar.AuditEntry{Action: audit.OutboxRestore, MessageID: messageID, By: by}, func(t query.Tx, _ *yekbar.AuditEntry) error {
		var detail []byte
		_, err := query.One(t.Query, []any{&detail}, "SELECT CASE WHEN "+discards+" THEN "+q.sql.Bytes("detail")+" END FROM "+q.sql.Table(schema.AuditLog)+
			" WHERE consumer_name = '' AND message_id IN (?, ?) AND action IN ("+moves+") ORDER BY id DESC LIMIT 1"+
			q.sql.ForUpdate(), messageID, query.LoggedID(messageID)) // so that the copy is not erased meanwhile
		if err == nil && detail == nil {
			err = yekbar.ErrNotDiscarded
		}
		if err != nil {
			return err
		}
		h, err := heldcopy.Decode(detail)
		if err != nil {
			return err
		}
		insert, argsOf := Insert(q.sql, outboxtable.Addition{})
		return t.Exec(insert(1), argsOf(&h.Message)...)
	})
	if err == nil {
		q.bell.Ring()
	}
	return err
}

// act changes a row that was not sent, and records that in the audit log.
func (q Queue) act(ctx context.Context, action string, position int64, version yekbar.Version, by yekbar.Actor, change func(queueTx, *yekbar.AuditEntry, []byte) error) error {
	err := q.db.Act(ctx, yekbar.AuditEntry{Action: action, By: by}, func(tx query.Tx, e *yekbar.AuditEntry) error {
		t := queueTx{tx, q.sql}
		var (
			key  []byte
			text string
		)
		find := "SELECT key_hash, event_id FROM " + t.sql.Table(schema.OutboxMessages) + " WHERE position = ? AND state <> 'sent'"
		found, err := query.One(t.Query, []any{&key, query.Encoded(&text)}, find, position)
		if err == nil && !found {
			err = outboxtable.ErrNoRow
		}
		if err == nil && version != storage.AnyVersion {
			err = t.checkVersion(position, key, version)
		}
		if err != nil {
			return err
		}
		e.MessageID = text
		return change(t, e, key)
	})
	if err != nil {
		return fmt.Errorf("position %d: %w", position, err)
	}
	q.bell.Ring()
	return nil
}

// checkVersion locks a row and checks its version. It locks the row's ordering key
// first, as a relay does.
func (t queueTx) checkVersion(position int64, key []byte, want yekbar.Version) error {
	d, row := t.sql, outboxtable.Row{}
	_, err := query.One(t.Query, []any{new(int)}, query.Clauses("SELECT 1", "FROM "+d.Table(schema.OutboxKeys), "WHERE key_hash = ?", d.ForUpdate()), query.BytesOrNull(key))
	if err == nil {
		_, err = query.One(t.Query, []any{&row.State}, query.Clauses(
			"SELECT CASE WHEN state IN ('held', 'scheduled') THEN 'waiting' ELSE state END",
			"FROM "+d.Table(schema.OutboxMessages),
			"WHERE position = ?",
			d.ForUpdate(),
		), position)
	}
	if err == nil && row.Version() != want {
		return yekbar.ErrChanged
	}
	return err
}
