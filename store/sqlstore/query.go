package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sqlsize"
)

// These functions run the statements that are not sent for each message. Their
// placeholders are written as ? for every database.

const (
	ofMessage  = "WHERE consumer_name = ? AND message_id = ?"
	ofConsumer = "WHERE consumer_name = ?"
)

// A querier is a *sql.Conn or a *sql.Tx.
type querier interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// table returns the name of a table of the package schema in SQL.
func (s *Store) table(name string) string { return s.names.Table(s.dialect.schema(), name) }

// ownTx runs fn in a transaction without a handler. Its isolation is READ
// COMMITTED, whatever that of the handlers is: it locks rows, and needs to see
// their newest version.
func (s *Store) ownTx(ctx context.Context, fn func(*transaction) (commit bool, err error)) error {
	err := s.inTx(ctx, beginOptions{isolation: sql.LevelReadCommitted, wait: defaultWait, own: true}, fn)
	if tooLarge := (*sqlsize.Error)(nil); errors.As(err, &tooLarge) {
		return tooLarge // if the server has closed the connection for that, it is no outage
	}
	return err
}

// read runs a query without a transaction. It gives its connection back before
// it returns, so a pool of one connection is enough.
func (s *Store) read(ctx context.Context, row func(*sql.Rows) error, text string, args ...any) error {
	if err := s.Validate(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("sqlstore: the context ended before the query: %w", err)
	}
	conn, err := s.connect(ctx)
	if err != nil {
		return s.connectError(ctx, err)
	}
	defer giveBack(conn)
	if s.dialect == MariaDB { // see setUpGalera
		if err := s.settings(ctx, conn); err != nil {
			return err
		}
	}
	rows, err := conn.QueryContext(yekbar.Outside(ctx), s.rebind(text), args...)
	if err = each(rows, err, row); s.dialect == MariaDB && lockTimedOut(err) { // a read waits for no claim
		return fmt.Errorf("%w: a table is locked, or this Galera node can't catch up with the others: %w", yekbar.ErrUnavailable, err)
	} else if err != nil {
		return with(contextErr(ctx), s.ownError(nil, "", s.noteLoss(conn, err)))
	}
	return nil
}

// execIn executes one of the store's statements. The error is yekbar.ErrTooLarge if the
// database can't take its arguments.
func (s *Store) execIn(ctx context.Context, tx *sql.Tx, text string, args ...any) (sql.Result, error) {
	return sqlsize.Exec(private(ctx), tx, s.dialect.schema(), text, args...)
}

// exec executes a statement in the transaction.
func (t *transaction) exec(text string, args ...any) error {
	_, err := t.execResult(text, args...)
	return err
}

func (t *transaction) execResult(text string, args ...any) (sql.Result, error) {
	result, err := t.store.execIn(t.ctx, t.tx, t.store.rebind(text), args...)
	if err != nil {
		return nil, t.store.ownError(t, t.store.tableIn(text), err)
	}
	return result, nil
}

// query calls row for each row of a query in the transaction.
func (t *transaction) query(row func(*sql.Rows) error, text string, args ...any) error {
	rows, err := t.tx.QueryContext(private(t.ctx), t.store.rebind(text), args...)
	if err = each(rows, err, row); err != nil {
		return t.store.ownError(t, t.store.tableIn(text), err)
	}
	return nil
}

// queryOne scans the only row of a query, if there is one.
func (t *transaction) queryOne(dest []any, text string, args ...any) (found bool, err error) {
	err = t.query(func(rows *sql.Rows) error {
		found = true
		return rows.Scan(dest...)
	}, text, args...)
	return found, err
}

// queryStrings returns the only column of a query.
func (t *transaction) queryStrings(text string, args ...any) (list []string, err error) {
	err = t.query(func(rows *sql.Rows) error {
		var v string
		if err := rows.Scan(&v); err != nil {
			return err
		}
		list = append(list, v)
		return nil
	}, text, args...)
	return list, err
}

// ensureRow inserts a row, or finds the one that is there, and locks it in both
// cases.
func (t *transaction) ensureRow(table string, key []string, values ...any) error {
	d, columns := t.store.dialect, strings.Join(key, ", ")
	return t.exec(clauses(
		"INSERT INTO "+t.store.table(table)+" ("+columns+")",
		"VALUES ("+marks(len(key))+")",
		d.onConflict(columns)+"consumer_name = "+d.newValue("consumer_name"),
	), values...)
}
