package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"io"
	"reflect"

	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
)

// guardRows are the rows of a query in one of the store's transactions. An error
// while a handler reads them counts as a failed statement. For rows outside the
// store's transactions, see queryOutside.
//
// For an optional interface that the driver's rows lack, guardRows returns what
// database/sql assumes without it.
type guardRows struct {
	driver.Rows
	guard      *txGuard // nil: not a handler's query
	query      string
	afterClose []func()       // each is called once
	row        []driver.Value // the present row, unless the driver scans its columns itself

	ctx      context.Context // of a handler's query
	openedAt [14]uintptr     // its callers
	begun    bool            // NextRow was called
	end      error           // if the guard has ended the rows, NextRow returns this
	closed   bool
}

var (
	_ driver.RowsColumnScanner              = (*guardRows)(nil)
	_ driver.RowsNextResultSet              = (*guardRows)(nil)
	_ driver.RowsColumnTypeScanType         = (*guardRows)(nil)
	_ driver.RowsColumnTypeDatabaseTypeName = (*guardRows)(nil)
	_ driver.RowsColumnTypeLength           = (*guardRows)(nil)
	_ driver.RowsColumnTypeNullable         = (*guardRows)(nil)
	_ driver.RowsColumnTypePrecisionScale   = (*guardRows)(nil)
)

// NextRow and ScanColumn take the place of Next, which database/sql then never calls.
func (r *guardRows) NextRow() error {
	if r.end != nil {
		return r.end
	}
	r.begun = true

	if s, ok := r.Rows.(driver.RowsColumnScanner); ok {
		return r.note(s.NextRow())
	}
	if r.row == nil {
		r.row = make([]driver.Value, len(r.Columns()))
	}
	return r.note(r.Next(r.row))
}

func (r *guardRows) ScanColumn(scan driver.ScanContext, i int, dest any) error {
	if s, ok := r.Rows.(driver.RowsColumnScanner); ok {
		return s.ScanColumn(scan, i, dest)
	}
	return sql.ConvertAssign(scan, dest, r.row[i])
}

func (r *guardRows) Close() error {
	if r.closed {
		return nil
	}
	r.closed = true

	err := r.note(r.Rows.Close())
	if r.guard != nil {
		r.guard.reading = nil
	}
	for _, f := range r.afterClose {
		f()
	}
	return err
}

// note tells the guard about an error, and returns it.
func (r *guardRows) note(err error) error {
	failed := err != nil && err != io.EOF //nolint:errorlint // database/sql compares it by identity, too
	if !failed || r.guard == nil {
		return err
	}

	if r.abandoned() {
		r.guard.noteFailure(r.query, abandonedError{sqlscan.OpenRows(r.openedAt[:])})
	} else {
		r.guard.noteFailure(r.query, err)
	}
	return err
}

func (r *guardRows) HasNextResultSet() bool {
	n, ok := r.Rows.(driver.RowsNextResultSet)
	return ok && n.HasNextResultSet()
}

func (r *guardRows) NextResultSet() error {
	r.row = nil // the next set may have other columns
	if n, ok := r.Rows.(driver.RowsNextResultSet); ok {
		return r.note(n.NextResultSet())
	}
	return io.EOF
}

func (r *guardRows) ColumnTypeScanType(i int) reflect.Type {
	if t, ok := r.Rows.(driver.RowsColumnTypeScanType); ok {
		return t.ColumnTypeScanType(i)
	}
	return reflect.TypeFor[any]()
}

func (r *guardRows) ColumnTypeDatabaseTypeName(i int) string {
	if t, ok := r.Rows.(driver.RowsColumnTypeDatabaseTypeName); ok {
		return t.ColumnTypeDatabaseTypeName(i)
	}
	return ""
}

func (r *guardRows) ColumnTypeLength(i int) (int64, bool) {
	if t, ok := r.Rows.(driver.RowsColumnTypeLength); ok {
		return t.ColumnTypeLength(i)
	}
	return 0, false
}

func (r *guardRows) ColumnTypeNullable(i int) (nullable, ok bool) {
	if t, ok := r.Rows.(driver.RowsColumnTypeNullable); ok {
		return t.ColumnTypeNullable(i)
	}
	return false, false
}

func (r *guardRows) ColumnTypePrecisionScale(i int) (precision, scale int64, ok bool) {
	if t, ok := r.Rows.(driver.RowsColumnTypePrecisionScale); ok {
		return t.ColumnTypePrecisionScale(i)
	}
	return 0, 0, false
}
