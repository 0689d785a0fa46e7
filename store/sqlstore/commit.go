package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlconn"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
)

// finish ends the transaction. It sends COMMIT if commit is true and nothing forbids it, and
// otherwise ROLLBACK. err is the error of the handler, or of one of the store's statements.
func (t *transaction) finish(commit bool, err error) error {
	defer t.leaveWriter()
	defer t.cancel()
	defer running.Delete(t.tx)

	// From here on, the caller's context no longer ends the transaction.
	ctxEnded := !t.detach()
	mayCommit := commit && err == nil && !ctxEnded
	closeErr := t.closeTx(mayCommit)

	// It is not enough that the handler returned nil. It may have ignored a failed or refused
	// statement, or it may have left state behind for the next message of its batch.
	err = cmp.Or(t.sharing.Refused(), err)
	err = t.rollbackReason(commit, err, ctxEnded, closeErr)
	if err == nil && commit {
		err = cmp.Or(t.checkApart(), t.checkInTime())
	}
	if err != nil || !commit {
		return t.rollback(err)
	}

	// Wake the relays and effects even if COMMIT fails, because the server may have committed.
	defer t.ring()
	err = t.commit()

	// Unless COMMIT is known to have succeeded, a retry could repeat such a change: see engines.go.
	if err != nil && t.namedTableWithoutRollback() {
		return withBoundary(changeStays(), err)
	}
	return err
}

// closeTx ends the *sql.Tx over a guarded connection, without sending anything.
// database/sql then closes its rows and statements and refuses every further use.
// The guard still sees errors that the rows report while they are closed. If commit
// is true, closeTx also returns an error if the *sql.Tx has ended already.
func (t *transaction) closeTx(commit bool) error {
	if t.guard == nil {
		return nil
	}

	// WithDriver holds the connection's lock, which also protects the guard's fields.
	err := sqlconn.WithDriver(t.conn, func(any) error {
		t.guard.handlerDone = true
		return nil
	})
	if err != nil {
		return err
	}

	// The guard, which wraps the driver (guard.go), keeps this Commit and this Rollback from the
	// server. finish decides afterwards which of the two is really sent.
	if commit {
		if err := t.tx.Commit(); err != nil {
			return err
		}
	}
	if err := t.tx.Rollback(); err != nil && !errors.Is(err, sql.ErrTxDone) {
		return err
	}
	return nil
}

// commit sends COMMIT. Its outcome is one of three: committed, refused or unknown.
// If it is unknown, the error is ErrCommitUnknown.
func (t *transaction) commit() error {
	sent := time.Now()
	err := sqlerror.Amend(t.sendCommit())

	// The driver cancels COMMIT after commitTimeout. If PostgreSQL was waiting for a standby at that
	// moment, it reports success all the same. So a late success counts as an unknown outcome.
	lateSuccess := err == nil && t.store.dialect == PostgreSQL && time.Since(sent) >= commitTimeout
	if lateSuccess {
		err = fmt.Errorf("COMMIT took more than %v, so a synchronous standby may lack it", commitTimeout)
	}
	if err == nil {
		t.closeConn(connUsable)
		return nil
	}

	if boundary := t.escapedAtCommit(err); boundary != nil {
		t.closeConn(connBroken)
		return boundary
	}

	// Without the guard, rows that the handler has left open look like a lost connection. They
	// were the cause if the connection still answers ROLLBACK.
	suspectOpenRows := t.proofFailed && t.mayBeOpenRows(err)
	if suspectOpenRows && t.tx.Rollback() == nil {
		err = sqlscan.OpenRows(nil)
		if boundary := t.leftUnguarded(); boundary != nil {
			err = withBoundary(boundary, err)
		}
		t.closeConn(connUsable)
		return err
	}

	if dberr.CommitRefused(err) {
		return t.afterRefusedCommit(err)
	}
	return t.afterUnknownCommit(err)
}

// afterUnknownCommit cleans up when the server may or may not have committed. The message's next
// attempt finds out: either the claim exists, or it doesn't.
func (t *transaction) afterUnknownCommit(err error) error {
	// The transaction may still be open on the server, and lock its claims.
	t.rememberOrphan()
	t.closeConn(connBroken)

	// If the connection was lost while the store checked that the transaction is still its own, the
	// store has sent no COMMIT, but the handler may have sent its own.
	if t.proofFailed && len(t.claims) > 0 {
		t.rememberUnresolved()
		return fmt.Errorf("sqlstore: %w: the connection was lost before COMMIT: %w", yekbar.ErrUnavailable, err)
	}
	return fmt.Errorf("sqlstore: %w: %w", yekbar.ErrCommitUnknown, err)
}

// afterRefusedCommit cleans up when the database has refused COMMIT, and has stored nothing.
func (t *transaction) afterRefusedCommit(err error) error {
	if state, ok := sqlerror.State(err); ok && state == dberr.InFailedTransaction {
		err = fmt.Errorf("%w: the handler ignored the error of a failed statement: %w", yekbar.ErrRolledBack, err)
	}
	class, _ := sqlerror.FromServer(err)
	err = dberr.With(class, fmt.Errorf("COMMIT refused: %w", err))

	// The transaction can still be open, for example on SQLite.
	broken, _ := t.sendRollback()
	if !broken && t.isReadOnly(err) {
		broken = true
		err = readOnlyError(err)
	}

	t.closeConn(broken)
	return fmt.Errorf("sqlstore: %w", err)
}

// sendCommit sends COMMIT. The end of the caller's context doesn't cancel it.
func (t *transaction) sendCommit() error {
	if t.guard == nil {
		return t.commitUnguarded()
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), commitTimeout)
	defer cancel()

	text := "COMMIT"
	if t.store.dialect == PostgreSQL {
		text = t.commitPostgreSQL()
	}

	var err error
	connErr := sqlconn.WithDriver(t.conn, func(any) error {
		err = t.sendEnd(ctx, text)
		return nil
	})
	return errors.Join(err, connErr)
}

// escapedAtCommit returns an error if COMMIT failed because the handler had
// left its transaction.
func (t *transaction) escapedAtCommit(err error) *yekbar.BoundaryError {
	// The statement of proofOfXID divides by zero in every transaction but the claim's.
	state, _ := sqlerror.State(err)
	if t.xid != "" && state == dberr.DivisionByZero {
		return &yekbar.BoundaryError{What: "another transaction was open at its end", Escaped: true}
	}

	// Without the guard, the handler can end the *sql.Tx itself. Assume that it has committed,
	// unless the server says otherwise.
	if t.guard == nil && errors.Is(err, sql.ErrTxDone) {
		return &yekbar.BoundaryError{What: "Tx.Commit or Tx.Rollback", Escaped: t.xidStatus() != "aborted"}
	}
	return nil
}

// Arguments of closeConn.
const (
	connUsable = false
	connBroken = true
)

// closeConn gives the connection back to the pool, or closes it if it is broken.
func (t *transaction) closeConn(broken bool) {
	if t.guard == nil && t.tx != nil {
		// database/sql can't close a connection while its *sql.Tx is open.
		if err := t.tx.Rollback(); err != nil && !errors.Is(err, sql.ErrTxDone) {
			broken = true
		}
	}

	err := sqlconn.WithDriver(t.conn, func(driverConn any) error {
		// The pool's next user must not inherit the store's settings.
		if !broken {
			broken = t.restoreSession(driverConn.(driver.Conn)) != nil
		}

		if t.guard != nil {
			broken = broken || t.guard.conn.broken
			t.guard.conn.guard = nil
			t.guard.conn.broken = broken
		}
		return nil
	})

	if broken || err != nil {
		t.keepOutOfPgxPool()
		sqlconn.Discard(t.conn)
	} else {
		giveBack(t.conn)
	}
}
