package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlconn"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
)

// MariaDB and MySQL have engines without transactions, such as MyISAM, Aria and MEMORY. A change of
// such a table stays although its claim is rolled back, and a retry would make it again. So the
// message becomes a dead letter, as if its handler had committed.
//
// The server tells of such a change by a warning, also if a trigger has made it. A connection that
// is lost tells nothing. Then the store goes by the tables that the handler's statements have named.

// fromTablesWithoutRollback selects the users' tables whose engine has no transactions.
const fromTablesWithoutRollback = `FROM information_schema.TABLES t
JOIN information_schema.ENGINES e ON e.ENGINE = t.ENGINE
WHERE e.TRANSACTIONS = 'NO' AND t.TABLE_TYPE = 'BASE TABLE'
  AND t.TABLE_SCHEMA NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys')`

// incompleteRollback is ER_WARNING_NOT_COMPLETE_ROLLBACK.
const incompleteRollback = "1196"

func changeStays() *yekbar.BoundaryError {
	return &yekbar.BoundaryError{What: "it has changed a table that can't roll back, such as one of MyISAM; give that table ENGINE=InnoDB", Escaped: true}
}

// mayLeaveChange reports whether a handler has run on a server that has such engines. Vitess needs InnoDB.
func (t *transaction) mayLeaveChange() bool {
	f := t.store.flavor.Load()
	return t.store.dialect == MariaDB && t.handlerCalled() && (f == nil || f.vitess == nil)
}

// serverKeptChange is for the time before ROLLBACK. It reports whether the server has rolled back
// by itself, as after a deadlock, and has warned of a change that stays.
func (t *transaction) serverKeptChange(failure *statementError, err error) bool {
	if failure != nil {
		err = failure.err
	}
	if !t.mayLeaveChange() || !dberr.FromServer(err) {
		return false
	}

	warned, _ := t.warnsOfChange() // without an answer, ROLLBACK fails too, and rollbackKeptChange decides
	return warned
}

// rollbackKeptChange is for the time after ROLLBACK. broken says that ROLLBACK has failed.
func (t *transaction) rollbackKeptChange(broken bool) bool {
	if !t.mayLeaveChange() {
		return false
	}

	if !broken {
		if warned, err := t.warnsOfChange(); err == nil {
			return warned
		}
	}
	return t.namedTableWithoutRollback()
}

// warnsOfChange reports whether the last statement has rolled back all but a change that stays.
func (t *transaction) warnsOfChange() (bool, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), cleanupTimeout)
	defer cancel()

	err := sqlconn.WithDriver(t.conn, func(driverConn any) error {
		const codeColumn = 1
		c := asGuarded(driverConn)
		if _, err := c.rowWhere(ctx, "SHOW WARNINGS", func(row []driver.Value) bool { return text(row[codeColumn]) == incompleteRollback }); err != nil {
			return err
		}

		// The server also warns of a temporary table, which a retry may well fill again. So the
		// warning counts only if there is a lasting table of this kind.
		_, err := c.row(ctx, "SELECT 1 "+fromTablesWithoutRollback+" LIMIT 1")
		return err
	})
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return err == nil, err
}

// namedTableWithoutRollback reports whether a statement of the handler has written to such a table
// by its name.
func (t *transaction) namedTableWithoutRollback() bool {
	return t.guard != nil && t.guard.conn.keptChangeOf.Load() == t.guard
}

// learnTablesWithoutRollback tells the pool's guard which tables of its database can't roll back.
func (s *backend) learnTablesWithoutRollback(ctx context.Context, conn *sql.Conn) error {
	guard := guardDriverOf(s.db)
	if guard == nil {
		return nil
	}

	var names []string
	rows, err := conn.QueryContext(ctx, "SELECT t.TABLE_SCHEMA, t.TABLE_NAME "+fromTablesWithoutRollback+" AND t.TABLE_SCHEMA = DATABASE()")
	err = each(rows, err, func(rows *sql.Rows) error {
		var database, table string
		if err := rows.Scan(&database, &table); err != nil {
			return err
		}
		names = append(names, strings.ToUpper(table), strings.ToUpper(database+" "+table))
		return nil
	})
	if err != nil {
		return s.checkFailed(ctx, "engines of the tables", err)
	}

	guard.withoutRollback.Store(&names)
	return nil
}

// noteWrite is called before a handler's statement is sent. Even a statement that fails may have
// changed rows of such a table.
func (c *guardConn) noteWrite(query string) {
	names := c.driver.withoutRollback.Load()
	if names == nil || len(*names) == 0 {
		return
	}

	for _, statement := range sqlscan.Statements(MariaDB, query) {
		if slices.ContainsFunc(*names, func(name string) bool { return writesTo(statement.Words, name) }) {
			c.keptChangeOf.Store(c.guard)
		}
	}
}

// writesTo reports whether a statement with these first words changes a table. name is in capitals,
// with a space in place of a dot.
func writesTo(words []string, name string) bool {
	if len(words) == 0 || !slices.Contains([]string{"INSERT", "REPLACE", "UPDATE", "DELETE"}, words[0]) {
		return false
	}

	words = words[1:]
	for len(words) > 0 && slices.Contains([]string{"LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "QUICK", "IGNORE", "INTO", "FROM"}, words[0]) {
		words = words[1:]
	}
	return strings.HasPrefix(strings.Join(words, " ")+" ", name+" ")
}
