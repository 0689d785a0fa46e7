package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// Bind implements yekbar.Store.
func (s *backend) Bind(tx *sql.Tx) (yekbar.Session, error) {
	if tx == nil {
		return nil, errors.New("sqlstore: Bind: the *sql.Tx is nil")
	}
	if err := s.Validate(); err != nil {
		return nil, err
	}
	return &txSession{s, tx}, nil
}

// A txSession writes Yekbar's rows in an open transaction: the store's own, as a
// handler gets it, or one that the caller began.
type txSession struct {
	store *backend
	tx    *sql.Tx
}

func (s *txSession) Claim(ctx context.Context, c yekbar.Claim) (yekbar.Claimed, error) {
	if err := s.keepOnOneShard(ctx); err != nil {
		return yekbar.Claimed{}, err
	}
	defer s.ownRole(ctx)()
	got, err := s.store.claim(ctx, s.tx, []yekbar.Claim{c}, yekbar.StateApplied, 0)
	if err != nil {
		return yekbar.Claimed{}, s.failed(fmt.Sprintf("claim message %q", c.MessageID), schema.ProcessedMessages, err)
	}
	return got.claimed[0], nil
}

func (s *txSession) SetResult(ctx context.Context, c yekbar.Claim, result []byte) error {
	if result == nil {
		result = []byte{}
	}
	defer s.ownRole(ctx)()
	_, err := s.store.execIn(ctx, s.tx, s.store.sql.setResult, c.Consumer, c.MessageID, result)
	if err != nil {
		return s.failed(fmt.Sprintf("store the result of message %q", c.MessageID), schema.Results, err)
	}

	// A parked message has an envelope, although c doesn't show it.
	if messageids.IsIgnored(result) && (c.Envelope != nil || c.FromParked) {
		_, err := s.store.execIn(ctx, s.tx, s.store.sql.dropEnvelope, c.Consumer, c.MessageID)
		if err != nil {
			return s.failed(fmt.Sprintf("note that message %q was ignored", c.MessageID), schema.ProcessedMessages, err)
		}
	}
	return nil
}

// The consumer asks for these methods at run time.
var _ storage.StatementSession = (*txSession)(nil)

// WatchUse returns a function that reports whether the transaction was used since, or may
// have been. The consumer finds handlers with it that ignore a message without saying so.
func (s *txSession) WatchUse() func() bool {
	t := s.store.transactionOf(s.tx)
	if t == nil || t.guard == nil {
		return func() bool { return true } // only the guard sees statements
	}
	before := t.guard.uses.Load()
	return func() bool { return t.guard.uses.Load() != before }
}

// Execute runs the statements of a StatementHandler in the open transaction. The consumer needs
// that if it writes more than one claim for a message, or a note beside the claim.
func (s *txSession) Execute(_ context.Context, ss []yekbar.Statement) error {
	if t := s.store.transactionOf(s.tx); t != nil {
		return t.execute(ss)
	}
	return yekbar.ErrUnsupported
}

// exec executes a statement whose placeholders are written as ?.
func (s *txSession) exec(ctx context.Context, text string, args ...any) error {
	_, err := s.store.execIn(ctx, s.tx, s.store.sql.Rebind(text), args...)
	return err
}

// reader runs queries in the session's transaction.
func (s *txSession) reader(ctx context.Context) query.Func {
	return func(row func(*sql.Rows) error, text string, args ...any) error {
		return s.store.queryOver(ctx, s.tx, row, text, args)
	}
}

// failed maps the error of one of the session's statements. It also tells the
// guard, so that the transaction can't commit without the row that Yekbar
// failed to write, even if the handler ignores the error. what is the action
// that failed.
func (s *txSession) failed(what, table string, err error) error {
	t := s.store.transactionOf(s.tx)
	if t == nil { // no guard watches the caller's transaction
		err = s.store.noteLoss(s.tx, err)
	}
	err = fmt.Errorf("sqlstore: %s: %w", what, s.store.ownError(t, table, err))
	if t != nil {
		t.noteOwnFailure(err)
	}
	return err
}

// transactionOf returns the store's transaction that a handler uses as tx. It
// returns nil if the caller began tx.
func (s *backend) transactionOf(tx *sql.Tx) *transaction {
	if t := runningTransaction(tx); t != nil && t.store == s {
		return t
	}
	return nil
}
