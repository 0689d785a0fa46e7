package sqlbroker

import (
	"context"
	"database/sql"
)

// Drained reports whether every message of the subscription is acknowledged.
func (s *Source) Drained(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	drained := true
	err := s.broker.query(ctx, s.broker.db, func(*sql.Rows) error {
		drained = false
		return nil
	}, "SELECT 1 FROM "+s.broker.table+" WHERE queue = ? AND acknowledged_at IS NULL LIMIT 1", s.config.Queue)
	return drained && err == nil, problem(err, "reading the backlog of the queue %q", s.config.Queue)
}

// KeepsAcknowledged reports whether acknowledged messages are kept, as Rewind needs.
func (s *Source) KeepsAcknowledged(context.Context) (bool, error) { return s.config.Keep != 0, nil }

// Backlog notes where the queue ends now. Its result reports whether all messages up to there are
// acknowledged. yekbar recover waits for that.
func (s *Source) Backlog(ctx context.Context) (done func(context.Context) (bool, error), err error) {
	const waiting = " AND acknowledged_at IS NULL"
	last, err := s.outermost(ctx, "MAX", waiting)
	return func(ctx context.Context) (bool, error) {
		first, err := s.outermost(ctx, "MIN", waiting)
		return err == nil && (!first.Valid || first.Int64 > last.Int64), err
	}, err
}

// outermost returns the MIN or MAX of the positions of the queue's messages that meet a condition.
func (s *Source) outermost(ctx context.Context, function, condition string) (position sql.NullInt64, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err = s.broker.query(ctx, s.broker.db, func(rows *sql.Rows) error { return rows.Scan(&position) },
		"SELECT "+function+"(position) FROM "+s.broker.table+" WHERE queue = ?"+condition, s.config.Queue)
	return position, problem(err, "reading the positions of the queue %q", s.config.Queue)
}
