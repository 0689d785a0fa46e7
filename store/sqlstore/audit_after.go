package sqlstore

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// RecordAfter is for relays, which keep the destinations of the outbox in the audit log. It writes
// e only if the newest entry with its consumer and message ID has the ID newest; 0: there is none.
func (s *backend) RecordAfter(ctx context.Context, e yekbar.AuditEntry, newest int64) (written bool, err error) {
	if err := e.By.Validate(); err != nil {
		return false, err
	}

	// Calls take turns by a row that none of them keeps. The others wait for its key. On Galera
	// only a write has that effect on other nodes, and one of the two COMMITs fails.
	const turn = "(destinations)"
	relays := s.sql.Table(schema.OutboxRelays)

	err = s.briefTx(ctx, func(t *transaction) (commit bool, err error) {
		if err := t.Exec("INSERT INTO "+relays+" (relay, seen_until) VALUES (?, "+s.sql.Now()+")", turn); err != nil {
			return false, err
		}

		var found int64
		_, err = query.One(t.Query, []any{&found}, query.Clauses(
			"SELECT id",
			"FROM "+s.sql.Table(schema.AuditLog),
			"WHERE consumer_name = ? AND message_id = ?",
			"ORDER BY id DESC",
			"LIMIT 1",
		), e.Consumer, query.LoggedID(e.MessageID))
		written = found == newest
		if err != nil || !written {
			return false, err
		}

		if err := t.log(&e); err != nil {
			return false, err
		}
		return true, t.Exec("DELETE FROM "+relays+" WHERE relay = ?", turn)
	})
	if err != nil {
		return false, fmt.Errorf("sqlstore: %s: %w", e.Action, err)
	}
	return written, nil
}
