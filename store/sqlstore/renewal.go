package sqlstore

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// RenewLease implements storage.Backend. It extends the lease of a parked message.
func (s *backend) RenewLease(ctx context.Context, l storage.Lease, lease time.Duration) (due time.Time, err error) {
	d := s.sql
	err = s.briefTx(ctx, func(t *transaction) (commit bool, err error) {
		var stored, now query.Instant
		_, err = query.One(t.Query, []any{&stored, &now}, query.Clauses(
			"SELECT "+d.Micros("due_at")+", "+d.Micros(d.Clock()),
			"FROM "+s.sql.held,
			query.OfMessage+" AND state <> 'dead'",
			d.SkipLocked(),
		), l.Consumer, l.MessageID)
		// A lease can end at a finer time than the database stores.
		if err != nil || stored.Sub(l.Due).Abs() >= time.Millisecond {
			return false, err
		}
		due = now.Add(lease)
		err = t.Exec(query.Clauses("UPDATE "+s.sql.held, "SET due_at = ?", query.OfMessage), s.sql.TimeValue(due), l.Consumer, l.MessageID)
		if err != nil || !l.Started {
			return true, err
		}
		return true, t.Exec(query.Clauses(
			"UPDATE "+s.sql.Table(schema.Attempts),
			"SET start_until = ?",
			query.OfMessage+" AND start_until IS NOT NULL",
		), s.sql.TimeValue(due), l.Consumer, l.MessageID)
	})
	if err != nil {
		return time.Time{}, fmt.Errorf("sqlstore: renew the lease of message %q of consumer %q: %w", l.MessageID, l.Consumer, err)
	}
	return due, nil
}
