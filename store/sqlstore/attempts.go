package sqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// keptErrors is how many errors of a message are kept: the last ones.
const keptErrors = 10

// AddFailure implements storage.Backend.
func (s *backend) AddFailure(ctx context.Context, consumer, messageID, failure string) (a storage.Attempts, err error) {
	err = s.briefTx(ctx, func(t *transaction) (commit bool, err error) {
		if a, _, err = t.lockAttempts(consumer, messageID); err != nil {
			return false, err
		}
		a.Failed = a.Failed + 1
		a.Running = false
		a.Errors = append(a.Errors, failure)
		a.Errors = plain.CutAll(a.Errors[max(0, len(a.Errors)-keptErrors):]) // earlier releases stored them whole
		return true, t.setAttempts(consumer, messageID, "failed = ?, errors = ?, started_at = NULL, start_until = NULL", a.Failed, sqlvalue.EncodeErrors(a.Errors))
	})
	if err != nil {
		return storage.Attempts{}, attemptsError(consumer, messageID, err)
	}
	return a, nil
}

// CountFailures implements storage.Backend. It returns how many failures AddFailure has recorded.
func (s *backend) CountFailures(ctx context.Context, consumer, messageID string) (failed int, err error) {
	err = s.read(ctx, func(rows *sql.Rows) error { return rows.Scan(&failed) }, query.Clauses(
		"SELECT failed",
		"FROM "+s.sql.Table(schema.Attempts),
		query.OfMessage,
	), consumer, messageID)
	return failed, attemptsError(consumer, messageID, err)
}

// Start implements storage.Backend.
func (s *backend) Start(ctx context.Context, consumer, messageID string, within time.Duration) (a storage.Attempts, err error) {
	if first, err := s.firstStart(ctx, consumer, messageID, within); err != nil || first {
		return a, attemptsError(consumer, messageID, err)
	}
	err = s.briefTx(ctx, func(t *transaction) (commit bool, err error) {
		var crashed bool
		a, crashed, err = t.lockAttempts(consumer, messageID)
		if err != nil || a.Running {
			return false, err
		}
		if crashed {
			a.Crashed++
		}
		d := s.sql
		return true, t.setAttempts(consumer, messageID, "crashed = ?, started_at = "+d.Now()+", start_until = "+d.Later(), a.Crashed, d.Duration(within))
	})
	if err != nil {
		return storage.Attempts{}, attemptsError(consumer, messageID, err)
	}
	return a, nil
}

// firstStart records the start of a message that has no row yet, and reports whether it
// did. It is for PostgreSQL, where that takes one statement. The setting lasts for that
// statement's transaction, whose commit then doesn't wait for the disk.
func (s *backend) firstStart(ctx context.Context, consumer, messageID string, within time.Duration) (first bool, err error) {
	d := s.sql
	if d.Kind != schema.PostgreSQL {
		return false, nil
	}
	err = s.writeOne(ctx, func(*sql.Rows) error { first = true; return nil }, query.Clauses(
		"INSERT INTO "+s.sql.Table(schema.Attempts)+" (consumer_name, message_id, started_at, start_until)",
		"VALUES (?, ?, "+d.Now()+", "+d.Later()+")",
		"ON CONFLICT (consumer_name, message_id) DO NOTHING",
		"RETURNING set_config('synchronous_commit', 'off', true)",
	), consumer, messageID, d.Duration(within))
	return first, err
}

// ClearStart implements storage.Backend.
func (s *backend) ClearStart(ctx context.Context, consumer, messageID string) error {
	return attemptsError(consumer, messageID, s.briefTx(ctx, func(t *transaction) (commit bool, err error) {
		if err := t.setAttempts(consumer, messageID, "started_at = NULL, start_until = NULL"); err != nil {
			return false, err
		}
		return true, t.Exec(query.Clauses("DELETE FROM "+s.sql.Table(schema.Attempts), query.OfMessage+" AND failed = 0 AND crashed = 0"), consumer, messageID)
	}))
}

// ClearAttempts implements storage.Backend.
func (s *backend) ClearAttempts(ctx context.Context, consumer, messageID string) error {
	if s.dialect == PostgreSQL {
		return attemptsError(consumer, messageID, s.writeOne(ctx, nil, query.Clauses("DELETE FROM "+s.sql.Table(schema.Attempts), query.OfMessage), consumer, messageID))
	}
	return attemptsError(consumer, messageID, s.briefTx(ctx, func(t *transaction) (commit bool, err error) {
		return true, t.deleteAttempts(consumer, messageID)
	}))
}

// ClearAttempts implements storage.Session.
func (s *txSession) ClearAttempts(ctx context.Context, consumer, messageID string) error {
	defer s.ownRole(ctx)()
	if err := s.exec(ctx, query.Clauses("DELETE FROM "+s.store.sql.Table(schema.Attempts), query.OfMessage), consumer, messageID); err != nil {
		return s.failed(fmt.Sprintf("delete the attempts of message %q of %q", messageID, consumer), schema.Attempts, err)
	}
	return nil
}

func attemptsError(consumer, messageID string, err error) error {
	if err != nil {
		return fmt.Errorf("sqlstore: count the attempts of message %q of consumer %q: %w", messageID, consumer, err)
	}
	return nil
}

// lockAttempts reads and locks the row of a message, and inserts it first if
// there is none. crashed: the last attempt was started and has neither ended
// nor failed within its time.
func (t *transaction) lockAttempts(consumer, messageID string) (a storage.Attempts, crashed bool, err error) {
	if err := t.ensureRow(schema.Attempts, []string{"consumer_name", "message_id"}, consumer, messageID); err != nil {
		return a, false, err
	}
	var until, now query.Instant
	var errors string
	d := t.store.sql
	err = t.Query(func(rows *sql.Rows) (err error) {
		err = rows.Scan(&a.Failed, &a.Crashed, &errors, &until, &now)
		if err == nil {
			a.Errors, err = sqlvalue.DecodeErrors(errors)
		}
		return err
	}, query.Clauses(
		"SELECT failed, crashed, errors, "+d.Micros("start_until")+", "+d.Micros(d.Clock()),
		"FROM "+t.store.sql.Table(schema.Attempts),
		query.OfMessage,
	), consumer, messageID)
	a.Running = until.After(now.Time)
	return a, !until.IsZero() && !a.Running, err
}

func (t *transaction) setAttempts(consumer, messageID, set string, args ...any) error {
	return t.Exec(query.Clauses(
		"UPDATE "+t.store.sql.Table(schema.Attempts),
		"SET changed_at = "+t.store.sql.Now()+", "+set,
		query.OfMessage,
	), append(args, consumer, messageID)...)
}

func (t *transaction) deleteAttempts(consumer, messageID string) error {
	return t.Exec(query.Clauses("DELETE FROM "+t.store.sql.Table(schema.Attempts), query.OfMessage), consumer, messageID)
}
