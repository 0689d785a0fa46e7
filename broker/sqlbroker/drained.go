package sqlbroker

import (
	"context"
	"database/sql"
)

// Drained reports whether every message of the subscription is acknowledged. yekbar recover
// waits for that.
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
