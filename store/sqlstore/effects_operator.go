package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// FindCalls implements storage.Backend.
func (s *backend) FindCalls(ctx context.Context, consumer string, messageIDs []string) (map[string]storage.EffectCalls, error) {
	found := map[string]storage.EffectCalls{}
	if len(messageIDs) == 0 {
		return found, nil
	}
	among, args := s.sql.Among(messageIDs)
	err := s.read(ctx, func(rows *sql.Rows) error {
		var c storage.EffectCalls
		var id string
		err := scanCalls(rows, &c, &id)
		found[id] = c
		return err
	}, query.Clauses(
		"SELECT "+s.sql.callColumns()+", message_id",
		"FROM "+s.sql.Table(schema.EffectCalls),
		query.OfConsumer+" AND "+among,
	), append([]any{consumer}, args...)...)
	if err != nil {
		return nil, fmt.Errorf("sqlstore: read the calls of the effects of %q: %w", consumer, err)
	}
	return found, nil
}

// EffectDone implements storage.Backend.
func (s *backend) EffectDone(ctx context.Context, consumer, messageID string, version yekbar.Version, answer []byte, by yekbar.Actor) error {
	e := yekbar.AuditEntry{Action: audit.Done, Consumer: consumer, MessageID: messageID, By: by, Detail: answer}
	return s.actOnHeld(ctx, e, version, []yekbar.State{yekbar.StateParked, yekbar.StateDead}, func(t *transaction, e *yekbar.AuditEntry, _ *yekbar.HeldMessage) error {
		c, _, err := t.lockCalls(consumer, messageID)
		if err != nil {
			return err
		}
		if answer != nil || c.Answer == nil {
			c.Answer = notNull(answer)
		}
		return errors.Join(t.setCalls(consumer, messageID, c), t.tryAgain(e, ""))
	})
}

// RepeatEffect implements storage.Backend.
func (s *backend) RepeatEffect(ctx context.Context, consumer, messageID string, version yekbar.Version, key string, by yekbar.Actor) error {
	if n := len(sqlvalue.EncodeText(key)); n > maxCallKey {
		return fmt.Errorf("sqlstore: repeat effect %q of %q: the new key has %d bytes; use at most %d", messageID, consumer, n, maxCallKey)
	}
	e := yekbar.AuditEntry{Action: audit.Again, Consumer: consumer, MessageID: messageID, By: by}
	return s.actOnHeld(ctx, e, version, []yekbar.State{yekbar.StateDead}, func(t *transaction, e *yekbar.AuditEntry, _ *yekbar.HeldMessage) error {
		c, _, err := t.lockCalls(consumer, messageID)
		if err != nil {
			return err
		}
		c.Answer = nil
		if key != "" {
			c.Key = key
		}
		return errors.Join(t.setCalls(consumer, messageID, undo(c)), t.tryAgain(e, ""))
	})
}

// maxCallKey is the longest key that the table effect_calls holds, in bytes.
const maxCallKey = 255

// AssumeCalled implements storage.Backend. It first makes sure that each held
// message has a record, which it also locks. Then one statement counts the calls.
func (s *backend) AssumeCalled(ctx context.Context, consumer string, by yekbar.Actor) (int, error) {
	d, effects, n := s.sql, s.sql.Table(schema.EffectCalls), int64(0)
	err := s.act(ctx, yekbar.AuditEntry{Action: audit.Restored, Consumer: consumer, By: by}, func(t *transaction, _ *yekbar.AuditEntry) error {
		err := t.Exec(query.Clauses(
			"INSERT INTO "+effects+" (consumer_name, message_id)",
			"SELECT consumer_name, message_id",
			"FROM "+s.sql.held,
			query.OfConsumer,
			d.OnConflict("consumer_name, message_id")+"consumer_name = "+d.NewValue("consumer_name"),
		), consumer)
		if err != nil {
			return err
		}
		held := query.Clauses("FROM "+s.sql.held+" h", "WHERE h.consumer_name = e.consumer_name AND h.message_id = e.message_id")
		result, err := t.ExecResult(query.Clauses(
			"UPDATE "+effects+" AS e",
			"SET calls = calls + 1, begun_at = (SELECT h.held_at "+held+"), called_at = "+d.Now(),
			"WHERE e.consumer_name = ? AND e.calls = e.undone AND e.answer IS NULL AND EXISTS (SELECT 1 "+held+")",
			sqltext.AllRows(d.Kind),
		), consumer)
		if err != nil {
			return err
		}
		n, err = result.RowsAffected()
		return err
	})
	if err != nil {
		return 0, err
	}
	return int(n), nil
}
