package sqlstore

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"

	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
)

// A connection to a server takes no statement while it has unread rows. The drivers then
// report a bad connection, or break it, which would pass for an outage. SQLite has no such limit.

// checkRowsClosed refuses a statement, also one of the store's, while the handler has open rows.
func (c *guardConn) checkRowsClosed() error {
	g := c.guard
	if g == nil || g.reading == nil {
		return nil
	}

	rows := g.reading
	if closed, err := rows.closeIfEmpty(); closed || err != nil {
		return err
	}

	rows.end = sqlscan.OpenRows(rows.openedAt[:])
	g.noteFailure(rows.query, rows.end)
	return rows.end
}

// closeIfEmpty closes the result of a query without rows, such as an UPDATE that was sent by
// QueryRow. Some drivers let a program forget those. It may use up the first row.
func (r *guardRows) closeIfEmpty() (closed bool, err error) {
	if r.begun {
		return false, nil
	}
	if err := r.NextRow(); err != io.EOF { //nolint:errorlint // database/sql compares it by identity, too
		return false, err
	}
	if r.HasNextResultSet() {
		return false, nil
	}

	r.end = io.EOF
	return true, r.Close()
}

// abandoned reports whether the rows have outlived their context, as after a deferred cancel
// or in a batch. The driver then closes the connection.
func (r *guardRows) abandoned() bool {
	return r.guard.reading == r && errors.Is(r.ctx.Err(), context.Canceled) && dberr.ContextErr(r.guard.ctx) == nil
}

// An abandonedError is the failure of such rows.
type abandonedError struct{ error }

func (e abandonedError) Unwrap() error { return e.error }

// ofOpenRows reports whether the failure, which may be nil, comes from open rows.
func (f *statementError) ofOpenRows() bool { return f != nil && errors.Is(f.err, sqlscan.ErrOpenRows) }

// mayBeOpenRows reports whether a transaction without a guard has failed as it does with open
// rows. They were the cause if the connection then answers ROLLBACK.
func (t *transaction) mayBeOpenRows(err error) bool {
	unwatchedOnServer := t.guard == nil && t.handlerCalled() && t.store.dialect != SQLite
	if !unwatchedOnServer || dberr.ContextErr(t.ctx) != nil {
		return false
	}
	return errors.Is(err, driver.ErrBadConn) || sqlscan.ConnBusy(err)
}
