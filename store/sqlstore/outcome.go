package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlconn"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
)

// This file builds the error of a transaction that is not committed. It has three sources: the
// guard, the database and the handler. The error's class, such as yekbar.ErrUnavailable, tells the
// caller that the database is to blame and not the message.

// guardFindings returns the handler's try to end the transaction, and its first failed statement.
// Each may be nil. Without a guard both are nil.
func (t *transaction) guardFindings() (*yekbar.BoundaryError, *statementError) {
	if t.guard == nil {
		return nil, nil
	}
	return t.guard.boundary, t.guard.failure
}

// rollbackReason returns why the transaction must not be committed, or nil. err is the error of
// the handler, or of one of the store's statements. closeErr is the result of closeTx.
func (t *transaction) rollbackReason(commit bool, err error, ctxEnded bool, closeErr error) error {
	boundary, failure := t.guardFindings()
	if t.guard == nil {
		err = sqlerror.Amend(err)
	}
	if busy := t.waitedForSecondConn(failure, err); busy != nil {
		err = dberr.With(busy, err)
	}

	// The handler has ended the transaction, or has tried to. That comes before all other reasons.
	if boundary != nil {
		if err != nil && !boundary.Escaped {
			err = t.explain(err, t.failureClass(failure, err))
		}
		return withBoundary(boundary, err)
	}

	// Open rows are the reason, unless the handler abandoned them only because it had failed.
	if failure.ofOpenRows() {
		abandonedAfterError := err != nil && errors.As(failure, new(abandonedError))
		if !abandonedAfterError {
			return t.explain(sqlscan.WithOpenRows(failure.err, err), nil)
		}
	}

	// A handler's own error doesn't get the store's name in front of it.
	if err != nil {
		err = t.explain(err, t.failureClass(failure, err))
		if t.handlerCalled() {
			return err
		}
		return fmt.Errorf("sqlstore: %w", err)
	}

	// Nobody has returned an error. But the time may be over, or the handler may have ignored a
	// failed statement.
	switch {
	case ctxEnded || dberr.ContextErr(t.ctx) != nil:
		return fmt.Errorf("sqlstore: %w", t.explain(errors.New("rolled back, because the context ended"), nil))
	case failure != nil && commit:
		return fmt.Errorf("%w: %w", yekbar.ErrRolledBack, failure)
	case closeErr != nil && commit:
		return fmt.Errorf("sqlstore: %w", t.explain(closeErr, t.store.classify(t, closeErr)))
	}
	return nil
}

// explain adds its class to an error, and the context's error if the context has
// ended.
func (t *transaction) explain(err, class error) error {
	err = dberr.With(class, err)
	if ctxErr := dberr.ContextErr(t.ctx); ctxErr != nil {
		err = dberr.With(ctxErr, err)
	}
	return err
}

// withBoundary puts b in front of err, unless err is b already.
func withBoundary(b *yekbar.BoundaryError, err error) error {
	if err == nil {
		return b
	}

	var known *yekbar.BoundaryError
	if errors.As(err, &known) && known == b {
		return err
	}
	return fmt.Errorf("%w: %w", b, err)
}

// failureClass returns the class of the error that made the transaction fail.
func (t *transaction) failureClass(failure *statementError, err error) error {
	// The first failed statement decides, even if the handler hides its error.
	if failure != nil {
		return failure.class
	}

	// Without a guard, only the handler's error is known.
	if t.guard == nil {
		if t.handlerCalled() {
			return t.store.classify(t, err)
		}
		return nil
	}

	// The handler may have undone a failure with ROLLBACK TO, and still have returned its error.
	for _, forgiven := range t.guard.forgiven {
		if errors.Is(err, forgiven.err) {
			return forgiven.class
		}
	}
	return nil
}

// noteOwnFailure tells the guard that a statement of Yekbar's own failed in the
// handler's transaction. err wraps its class.
func (t *transaction) noteOwnFailure(err error) {
	if t.guard == nil {
		return
	}

	var class error
	for _, c := range []error{yekbar.ErrTransient, yekbar.ErrUnavailable, yekbar.ErrSchema, yekbar.ErrEnvironment, yekbar.ErrInFlight} {
		if errors.Is(err, c) {
			class = c
			break
		}
	}

	// WithDriver fails only if the connection is gone, and then the transaction is gone too.
	_ = sqlconn.WithDriver(t.conn, func(any) error {
		if t.guard.failure == nil {
			t.guard.failure = &statementError{what: "of Yekbar's own", err: err, class: class}
		}
		return nil
	})
}

// hasNoOtherReason reports whether neither the server nor a context explains
// why the transaction failed. Then it was an outage if ROLLBACK finds the
// connection dead. The error itself doesn't show that: some drivers have no
// type for a lost connection (pgx: "conn closed"), and a handler can return an
// error of its own instead.
func (t *transaction) hasNoOtherReason(f *statementError, err error) bool {
	if f != nil {
		err = f.err
	}

	if f.ofOpenRows() || dberr.FromServer(err) {
		return false
	}
	return dberr.ContextErr(t.ctx) == nil && !dberr.IsContextError(err)
}

// waitedForSecondConn returns a *yekbar.BusyError if a handler failed because it waited for a
// second connection of the pool. A handler that was slow by itself gets no BusyError, however
// busy the pool is.
func (t *transaction) waitedForSecondConn(failure *statementError, err error) error {
	if !t.handlerCalled() || failure != nil {
		return nil //nolint:nilerr // err is the handler's, and has another reason
	}

	// On SQLite, the second connection can't write: the handler's own transaction has the lock.
	if dberr.IsSQLiteBusy(err) && t.store.dialect == SQLite {
		return &yekbar.BusyError{Handler: true}
	}

	timedOut := dberr.IsContextError(err) || errors.Is(err, yekbar.ErrTimeout) || dberr.ContextErr(t.ctx) != nil
	if !timedOut {
		return nil
	}

	// Nobody waits for a pool without a limit.
	connections := t.store.db.Stats().MaxOpenConnections
	if connections == 0 {
		return nil
	}

	// The pool doesn't say who has waited. Assume that the handler has, if callers other than the
	// stores have waited for at least a quarter of its time.
	waited := t.store.othersWaited() - t.waitBefore
	if waited < time.Since(t.handlerStart)/4 {
		return nil
	}
	return &yekbar.BusyError{Connections: connections, Handler: true}
}

// isReadOnly reports whether err says that a write was refused, and whether
// that is the connection's fault. After a planned switchover the old server
// goes on running without taking writes, and the pool would keep its
// connections for ever. If only the handler had made its transaction read-only,
// the connection is fine.
//
// Call it after ROLLBACK.
func (t *transaction) isReadOnly(err error) bool {
	if !dberr.WriteRefused(err) {
		return false
	}

	query := "SELECT 1 WHERE pg_catalog.current_setting('transaction_read_only') = 'on'"
	switch t.store.dialect {
	case SQLite:
		return true
	case MariaDB:
		query = readOnlyQueryMariaDB
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), cleanupTimeout)
	defer cancel()
	err = sqlconn.WithDriver(t.conn, func(driverConn any) error {
		_, err := asGuarded(driverConn).row(ctx, query)
		return err
	})

	// Only an answer without a row shows that the connection takes writes.
	return !errors.Is(err, sql.ErrNoRows)
}

// readOnlyError is the error of an attempt whose connection is closed because
// isReadOnly returned true.
func readOnlyError(err error) error {
	return fmt.Errorf("%w: the server accepts no writes, as after a switchover; its connection is closed, so that the pool connects again: %w", yekbar.ErrUnavailable, err)
}
