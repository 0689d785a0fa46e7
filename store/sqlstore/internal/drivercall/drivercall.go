// Package drivercall calls a driver as database/sql does: through the newest interface that the
// driver implements. sqlstore's guard needs that, because it stands between the two.
package drivercall

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
)

// Begin begins a transaction.
func Begin(ctx context.Context, raw driver.Conn, o driver.TxOptions) (driver.Tx, error) {
	if b, ok := raw.(driver.ConnBeginTx); ok {
		return b.BeginTx(ctx, o)
	}
	if sql.IsolationLevel(o.Isolation) != sql.LevelDefault {
		return nil, errors.New("sql: driver does not support non-default isolation level")
	}
	if o.ReadOnly {
		return nil, errors.New("sql: driver does not support read-only transactions")
	}
	tx, err := raw.Begin() //nolint:staticcheck // SA1019: all that a driver without BeginTx has
	if err == nil && ctx.Err() != nil {
		return nil, errors.Join(ctx.Err(), tx.Rollback())
	}
	return tx, err
}

// Prepare prepares a statement.
func Prepare(ctx context.Context, raw driver.Conn, query string) (driver.Stmt, error) {
	if p, ok := raw.(driver.ConnPrepareContext); ok {
		return p.PrepareContext(ctx, query)
	}
	s, err := raw.Prepare(query)
	if err == nil && ctx.Err() != nil {
		return nil, errors.Join(ctx.Err(), s.Close())
	}
	return s, err
}

// Exec returns driver.ErrSkip if the driver wants the statement prepared.
func Exec(ctx context.Context, raw driver.Conn, query string, args []driver.NamedValue) (driver.Result, error) {
	if e, ok := raw.(driver.ExecerContext); ok {
		return e.ExecContext(ctx, query, args)
	}
	e, ok := raw.(driver.Execer) //nolint:staticcheck // SA1019: what old drivers have
	if !ok {
		return nil, driver.ErrSkip
	}
	values, err := positional(ctx, args)
	if err != nil {
		return nil, err
	}
	return e.Exec(query, values)
}

// Query returns driver.ErrSkip if the driver wants the statement prepared.
func Query(ctx context.Context, raw driver.Conn, query string, args []driver.NamedValue) (driver.Rows, error) {
	if q, ok := raw.(driver.QueryerContext); ok {
		return q.QueryContext(ctx, query, args)
	}
	q, ok := raw.(driver.Queryer) //nolint:staticcheck // SA1019: what old drivers have
	if !ok {
		return nil, driver.ErrSkip
	}
	values, err := positional(ctx, args)
	if err != nil {
		return nil, err
	}
	return q.Query(query, values)
}

// ExecStmt executes a prepared statement.
func ExecStmt(ctx context.Context, raw driver.Stmt, args []driver.NamedValue) (driver.Result, error) {
	if e, ok := raw.(driver.StmtExecContext); ok {
		return e.ExecContext(ctx, args)
	}
	values, err := positional(ctx, args)
	if err != nil {
		return nil, err
	}
	return raw.Exec(values) //nolint:staticcheck // SA1019: what old drivers have
}

// QueryStmt sends a prepared query.
func QueryStmt(ctx context.Context, raw driver.Stmt, args []driver.NamedValue) (driver.Rows, error) {
	if q, ok := raw.(driver.StmtQueryContext); ok {
		return q.QueryContext(ctx, args)
	}
	values, err := positional(ctx, args)
	if err != nil {
		return nil, err
	}
	return raw.Query(values) //nolint:staticcheck // SA1019: what old drivers have
}

// positional converts arguments for the old interfaces, which take neither a
// context nor names.
func positional(ctx context.Context, args []driver.NamedValue) ([]driver.Value, error) {
	values := make([]driver.Value, len(args))
	for i, a := range args {
		if a.Name != "" {
			return nil, errors.New("sql: driver does not support the use of Named Parameters")
		}
		values[i] = a.Value
	}
	return values, ctx.Err()
}

// IsAlive reports what the driver says about its connection, and true if the
// driver can't say.
func IsAlive(raw any) bool {
	v, ok := raw.(driver.Validator)
	return !ok || v.IsValid()
}
