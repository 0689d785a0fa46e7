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
	"github.com/yekbar-go/yekbar/store/sqlscan"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
)

// finish ends the transaction: with COMMIT if commit is true and nothing forbids
// it, else with ROLLBACK. err is the handler's, or that of a statement of the
// store's.
func (t *transaction) finish(commit bool, err error) error {
	defer t.leaveWriter()
	defer t.cancel()
	defer running.Delete(t.tx)
	ctxEnded := !t.detach()
	closeErr := t.closeTx(commit && err == nil && !ctxEnded)
	err = t.rollbackReason(commit, cmp.Or(t.sharing.Refused(), err), ctxEnded, closeErr)
	if err == nil && commit {
		err = cmp.Or(t.checkApart(), t.checkInTime())
	}
	if err != nil || !commit {
		return t.rollback(err)
	}
	defer t.ring() // also after an error: COMMIT may have been done
	return t.commit()
}

// closeTx ends the *sql.Tx over a guarded connection, without sending anything.
// database/sql then closes its rows and statements and refuses every further use.
// The guard still sees errors that the rows report while they are closed. If commit
// is true, closeTx also returns an error if the *sql.Tx has ended already.
func (t *transaction) closeTx(commit bool) error {
	if t.guard == nil {
		return nil
	}
	if err := sqlconn.WithDriver(t.conn, func(any) error { t.guard.handlerDone = true; return nil }); err != nil {
		return err
	}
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
	if err == nil && t.store.dialect == PostgreSQL && time.Since(sent) >= commitTimeout {
		// The driver has cancelled it. If it waited for a standby, it succeeds all the same.
		err = fmt.Errorf("COMMIT took more than %v, so a synchronous standby may lack it", commitTimeout)
	}
	if err == nil {
		t.closeConn(false)
		return nil
	}
	if boundary := t.escapedAtCommit(err); boundary != nil {
		t.closeConn(true)
		return boundary
	}
	if t.unproven && t.mayBeOpenRows(err) && t.tx.Rollback() == nil {
		err = sqlscan.OpenRows(nil)
		if left := t.leftUnguarded(); left != nil {
			err = withBoundary(left, err)
		}
		t.closeConn(false)
		return err
	}
	if !dberr.CommitRefused(err) {
		t.rememberOrphan()
		t.closeConn(true)
		if t.unproven && len(t.claims) > 0 { // COMMIT was not sent, but the handler may have sent one
			t.rememberUnresolved()
			return fmt.Errorf("sqlstore: %w: the connection was lost before COMMIT: %w", yekbar.ErrUnavailable, err)
		}
		return fmt.Errorf("sqlstore: %w: %w", yekbar.ErrCommitUnknown, err)
	}
	if state, ok := sqlerror.State(err); ok && state == dberr.InFailedTransaction {
		err = fmt.Errorf("%w: the handler ignored the error of a failed statement: %w", yekbar.ErrRolledBack, err)
	}
	class, _ := sqlerror.FromServer(err)
	err = dberr.With(class, fmt.Errorf("COMMIT refused: %w", err))
	broken, _ := t.sendRollback()
	if !broken && t.isReadOnly(err) {
		broken, err = true, readOnlyError(err)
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
	if state, ok := sqlerror.State(err); ok && t.xid != "" && state == dberr.DivisionByZero {
		return &yekbar.BoundaryError{What: "another transaction was open at its end", Escaped: true}
	}
	if t.guard == nil && errors.Is(err, sql.ErrTxDone) {
		return &yekbar.BoundaryError{What: "Tx.Commit or Tx.Rollback", Escaped: t.xidStatus() != "aborted"}
	}
	return nil
}

// closeConn gives the connection back to the pool, or closes it if it is broken.
func (t *transaction) closeConn(broken bool) {
	if t.guard == nil && t.tx != nil {
		// database/sql can't close a connection while its *sql.Tx is open.
		if err := t.tx.Rollback(); err != nil && !errors.Is(err, sql.ErrTxDone) {
			broken = true
		}
	}
	err := sqlconn.WithDriver(t.conn, func(driverConn any) error {
		broken = broken || t.restoreSession(driverConn.(driver.Conn)) != nil
		if t.guard != nil {
			broken = broken || t.guard.conn.broken
			t.guard.conn.guard, t.guard.conn.broken = nil, broken
		}
		return nil
	})
	if broken || err != nil {
		t.spoilPostgreSQL()
		sqlconn.Discard(t.conn)
	} else {
		giveBack(t.conn)
	}
}
