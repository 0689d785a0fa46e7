package sqlstore

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/renewal"
	"github.com/yekbar-go/yekbar/store/schema"
)

var _ renewal.Store = (*Store)(nil)

// RenewLease is for Yekbar's workers. It extends the lease of a parked message.
func (s *Store) RenewLease(ctx context.Context, l renewal.Lease, lease time.Duration) (due time.Time, err error) {
	d := s.dialect
	err = s.briefTx(ctx, func(t *transaction) (commit bool, err error) {
		var stored, now instant
		_, err = t.queryOne([]any{&stored, &now}, clauses(
			"SELECT "+d.micros("due_at")+", "+d.micros(d.clock()),
			"FROM "+s.sql.held,
			ofMessage+" AND state <> 'dead'",
			d.skipLocked(),
		), l.Consumer, l.MessageID)
		// A lease can end at a finer time than the database stores.
		if err != nil || stored.Sub(l.Due).Abs() >= time.Millisecond {
			return false, err
		}
		due = now.Add(lease)
		err = t.exec(clauses("UPDATE "+s.sql.held, "SET due_at = ?", ofMessage), s.timeValue(due), l.Consumer, l.MessageID)
		if err != nil || !l.Started {
			return true, err
		}
		return true, t.exec(clauses(
			"UPDATE "+s.table(schema.Attempts),
			"SET start_until = ?",
			ofMessage+" AND start_until IS NOT NULL",
		), s.timeValue(due), l.Consumer, l.MessageID)
	})
	if err != nil {
		return time.Time{}, fmt.Errorf("sqlstore: renew the lease of message %q of consumer %q: %w", l.MessageID, l.Consumer, err)
	}
	return due, nil
}
