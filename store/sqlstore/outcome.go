package sqlstore

import (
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

// This file finds the error of a transaction that is not committed: what the
// guard saw, what the database said, and what the handler returned. Whoever
// reads the error decides by it whether the message or the database is to
// blame.

// mistakes returns what the guard saw the handler do. Without a guard both are
// nil.
func (t *transaction) mistakes() (*yekbar.BoundaryError, *statementError) {
	if t.guard == nil {
		return nil, nil
	}
	return t.guard.boundary, t.guard.failure
}

// rollbackReason returns why the transaction must not be committed, or nil. err
// is the handler's, or that of a statement of the store's. closeErr is what
// ending the *sql.Tx returned.
func (t *transaction) rollbackReason(commit bool, err error, ctxEnded bool, closeErr error) error {
	boundary, failure := t.mistakes()
	if t.guard == nil {
		err = sqlerror.Amend(err)
	}
	if busy := t.waitedForSecondConn(failure, err); busy != nil {
		err = dberr.With(busy, err)
	}
	switch {
	case boundary != nil && err != nil && !boundary.Escaped:
		return withBoundary(boundary, t.explain(err, t.failureClass(failure, err)))
	case boundary != nil:
		return withBoundary(boundary, err)
	case failure.ofOpenRows() && (err == nil || !errors.As(failure, new(abandonedError))): // else err is why they were abandoned
		return t.explain(sqlscan.WithOpenRows(failure.err, err), nil)
	case err != nil && t.handlerCalled():
		// A handler's own error doesn't get the store's name in front of it.
		return t.explain(err, t.failureClass(failure, err))
	case err != nil:
		return fmt.Errorf("sqlstore: %w", t.explain(err, t.failureClass(failure, err)))
	case ctxEnded || dberr.OfContext(t.ctx) != nil:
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
	if ctxErr := dberr.OfContext(t.ctx); ctxErr != nil {
		err = dberr.With(ctxErr, err)
	}
	return err
}

// withBoundary puts b in front of err, unless err is b already.
func withBoundary(b *yekbar.BoundaryError, err error) error {
	var known *yekbar.BoundaryError
	if err == nil {
		return b
	}
	if errors.As(err, &known) && known == b {
		return err
	}
	return fmt.Errorf("%w: %w", b, err)
}

// failureClass returns the class of the error that made the transaction fail.
// With a guard that is the first failed statement, even if the handler hides
// its error. If a savepoint has forgiven all failures, it is the one whose
// error the handler returns. Without a guard only the handler's error is known.
func (t *transaction) failureClass(f *statementError, err error) error {
	switch {
	case f != nil:
		return f.class
	case t.guard == nil && t.handlerCalled():
		return t.store.classify(t, err)
	case t.guard != nil:
		for _, f := range t.guard.forgiven {
			if errors.Is(err, f.err) {
				return f.class
			}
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
		if class == nil && errors.Is(err, c) {
			class = c
		}
	}
	_ = sqlconn.WithDriver(t.conn, func(any) error { // it fails if the connection is gone, and then the transaction is too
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
	return !f.ofOpenRows() && !dberr.FromServer(err) && dberr.OfContext(t.ctx) == nil && !dberr.FromContext(err)
}

// waitedForSecondConn returns a *yekbar.BusyError if a handler ran out of time
// because it waited for a second connection of the pool. That is so if others
// than the stores have waited for connections for at least a quarter of the
// handler's time. A handler that was slow by itself gets no BusyError, however
// busy the pool is.
//
// On SQLite such a handler gets SQLITE_BUSY: its own transaction has the write
// lock.
func (t *transaction) waitedForSecondConn(f *statementError, err error) error {
	if !t.handlerCalled() || f != nil {
		return nil //nolint:nilerr // err is the handler's, and has another reason
	}
	if code, ok := sqlerror.Code(err); ok && code&0xff == dberr.SQLiteBusy && t.store.dialect == SQLite {
		return &yekbar.BusyError{Handler: true}
	}
	if !dberr.FromContext(err) && !errors.Is(err, yekbar.ErrTimeout) && dberr.OfContext(t.ctx) == nil {
		return nil
	}
	connections := t.store.db.Stats().MaxOpenConnections
	if connections == 0 || t.store.othersWaited()-t.waitBefore < time.Since(t.handlerStart)/4 {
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
		c, ok := driverConn.(*guardConn)
		if !ok {
			c = &guardConn{raw: driverConn.(driver.Conn)}
		}
		_, err := c.row(ctx, query)
		return err
	})
	return !errors.Is(err, sql.ErrNoRows)
}

// readOnlyError is the error of an attempt whose connection is closed because
// isReadOnly returned true.
func readOnlyError(err error) error {
	return fmt.Errorf("%w: the server accepts no writes, as after a switchover; its connection is closed, so that the pool connects again: %w", yekbar.ErrUnavailable, err)
}
