package pgxstore

import (
	"bytes"
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// Bind implements yekbar.Store. It takes any pgx.Tx: a handler's, a savepoint, or
// one that you began yourself.
//
// A claim that finds a copy in flight fails like any other statement: roll the
// transaction back, or roll back to a savepoint.
func (s *backend) Bind(tx pgx.Tx) (yekbar.Session, error) {
	if tx == nil {
		return nil, errors.New("pgxstore: Bind: the transaction is nil")
	}
	return &session{s, tx}, nil
}

type session struct {
	s  *backend
	tx pgx.Tx
}

// Claim implements yekbar.Session.
func (se *session) Claim(ctx context.Context, claim yekbar.Claim) (yekbar.Claimed, error) {
	restoreRole := se.ownRole(ctx)
	defer restoreRole()

	var c claimer
	c.init(se.s, []yekbar.Claim{claim}, 0)
	st := c.statements[0]
	rows, err := se.tx.Query(ctx, st.sql, c.args(st)...)
	if err == nil {
		err = c.scan(st, rows)
	}
	if err != nil {
		return yekbar.Claimed{}, claimError(ctx, c.claims, err)
	}
	if existing := c.existing(); len(existing) > 0 {
		if isInsert(claim) { // the other statements set it back themselves
			if _, err := se.tx.Exec(ctx, restoreLockTimeout); err != nil {
				return yekbar.Claimed{}, statementError(ctx, "restore lock_timeout", err)
			}
		}
		if err := c.queryExisting(ctx, se.tx, existing); err != nil {
			return yekbar.Claimed{}, err
		}
	}
	if err := c.deleteParked(ctx, se.tx); err != nil {
		return yekbar.Claimed{}, err
	}

	if se.s.config.Links && c.claimed[0].Fresh {
		if err := se.queueKeyLinks(ctx, sqlvalue.ClaimKeyLinks(claim)); err != nil {
			return yekbar.Claimed{}, err
		}
	}
	return c.claimed[0], nil
}

// Undoable implements storage.UndoSession. It can drop the statements that fn
// queued. It can't undo a statement that was sent.
func (se *session) Undoable(_ context.Context, c yekbar.Claim, fn func() error) (undone bool, err error) {
	tx := storeTx(se.tx)
	if tx == nil {
		return false, fn()
	}
	uses, queued := tx.uses, len(tx.queue)
	err = fn()
	if err == nil || tx.lock() != nil {
		return false, err
	}
	defer tx.mu.Unlock()
	if tx.uses != uses || tx.needsProof.Load() || tx.refused != nil || tx.unforgivable != nil {
		return false, err
	}
	deletion, deletionErr := se.s.newQueued(0, yekbar.Statement{
		SQL: se.s.sql.deleteClaim, Args: []any{c.Consumer, c.MessageID}, MinRows: 1,
	})
	if deletionErr != nil {
		return false, errors.Join(err, deletionErr)
	}
	tx.queue = tx.queue[:queued]
	tx.claimDeletions = append(tx.claimDeletions, deletion)
	return true, err
}

// SetResult implements yekbar.Session. In a handler's transaction the result
// travels with COMMIT.
func (se *session) SetResult(ctx context.Context, c yekbar.Claim, result []byte) error {
	if result == nil {
		result = []byte{}
	}
	restoreRole := se.ownRole(ctx)
	defer restoreRole()

	statement := se.s.sql.setResult
	if bytes.HasPrefix(result, []byte(messageids.Ignored)) {
		statement = se.s.sql.setIgnored
	}
	err := queue(ctx, se.tx, statement, c.Consumer, c.MessageID, result)
	return statementError(ctx, "store a result", err)
}

// The consumer asks for these methods at run time. Their interfaces are internal to the root
// module, so only session_test.go may name them.
var _ interface {
	Execute(context.Context, []yekbar.Statement) error
	WatchUse() func() bool
} = (*session)(nil)

// WatchUse returns a function that reports whether the transaction was used since, or may
// have been. The consumer finds handlers with it that ignore a message without saying so.
func (se *session) WatchUse() func() bool {
	tx := storeTx(se.tx)
	if tx == nil {
		return func() bool { return true } // only the store's own transactions count statements
	}

	count := func() (sentAndQueued [2]int) {
		if tx.lock() != nil {
			return sentAndQueued
		}
		defer tx.mu.Unlock()
		return [2]int{tx.uses, len(tx.queue)}
	}
	before := count()
	return func() bool { return count() != before || tx.connUsed.Load() }
}

// Execute runs the statements of a StatementHandler in the open transaction. The consumer needs
// that if it writes more than one claim for a message, or a note beside the claim.
func (se *session) Execute(ctx context.Context, ss []yekbar.Statement) error {
	for _, s := range ss {
		if err := enqueue(ctx, se.tx, s, false); err != nil {
			return err
		}
	}
	return nil
}
