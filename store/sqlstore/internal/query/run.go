package query

import "database/sql"

// A Tx is a transaction that the store has begun for its own statements.
type Tx interface {
	// Exec executes a statement.
	Exec(text string, args ...any) error
	// ExecResult is like Exec, and returns the driver's result.
	ExecResult(text string, args ...any) (sql.Result, error)
	// Query calls row for each row of a query.
	Query(row func(*sql.Rows) error, text string, args ...any) error
}

// A Func calls row for each row of a query, in a transaction or without one. Tx.Query is a Func.
type Func func(row func(*sql.Rows) error, text string, args ...any) error

// One scans the only row of a query, if there is one.
func One(run Func, dest []any, text string, args ...any) (found bool, err error) {
	err = run(func(rows *sql.Rows) error {
		found = true
		return rows.Scan(dest...)
	}, text, args...)
	return found, err
}

// All returns the result of scan for each row of a query. After an error it returns no rows.
func All[T any](run Func, scan func(*sql.Rows) (T, error), text string, args ...any) ([]T, error) {
	var all []T
	err := run(func(rows *sql.Rows) error {
		v, err := scan(rows)
		all = append(all, v)
		return err
	}, text, args...)
	if err != nil {
		return nil, err
	}
	return all, nil
}

// Column is All for a query that has one column.
func Column[T any](run Func, text string, args ...any) ([]T, error) {
	return All(run, func(rows *sql.Rows) (v T, err error) {
		err = rows.Scan(&v)
		return v, err
	}, text, args...)
}
