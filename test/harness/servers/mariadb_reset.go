package servers

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/test/harness/await"
)

// rememberMariaDB reads a migrated database of MariaDB or MySQL, and returns a function that
// brings this state back.
func rememberMariaDB(ctx context.Context, url string) (resetFunc, error) {
	saved := savedTables{}
	err := withMariaDB(ctx, url, func(db *sql.Conn) error { return saved.read(ctx, db) })

	reset := func(ctx context.Context) (clean bool, err error) {
		err = withMariaDB(ctx, url, func(db *sql.Conn) (err error) {
			clean, err = saved.restore(ctx, db)
			return err
		})
		return clean, err
	}
	return reset, err
}

// savedTables has the tables of a migrated database, by name.
type savedTables map[string]savedTable

type savedTable struct {
	definition string // CREATE TABLE; it also shows whether AUTO_INCREMENT has been used
	rows       [][]sql.NullString
}

func (s savedTables) read(ctx context.Context, db *sql.Conn) error {
	tables, err := queryTexts(ctx, db, "SHOW TABLES")
	if err != nil {
		return err
	}
	for _, row := range tables {
		name := row[0].String
		if s[name], err = readTable(ctx, db, name); err != nil {
			return err
		}
	}
	return nil
}

// listObjects returns the type and the name of each object in the session's database.
const listObjects = `
  SELECT IF(table_type = 'VIEW', 'VIEW', 'TABLE'), CAST(table_name AS BINARY) FROM information_schema.tables WHERE table_schema = DATABASE()
  UNION ALL SELECT routine_type, routine_name FROM information_schema.routines WHERE routine_schema = DATABASE()
  UNION ALL SELECT 'TRIGGER', trigger_name FROM information_schema.triggers WHERE event_object_schema = DATABASE()
  UNION ALL SELECT 'EVENT', event_name FROM information_schema.events WHERE event_schema = DATABASE()`

// restore drops the test's own objects, and restores the saved tables. It returns false if
// one of these is missing.
func (s savedTables) restore(ctx context.Context, db *sql.Conn) (clean bool, err error) {
	if err := endOtherSessions(ctx, db); err != nil {
		return false, err
	}

	// The test's tables may refer to each other, and are dropped in any order.
	if _, err := db.ExecContext(ctx, "SET foreign_key_checks = 0"); err != nil {
		return false, err
	}
	objects, err := queryTexts(ctx, db, listObjects)
	if err != nil {
		return false, err
	}
	restored := 0
	for _, row := range objects {
		kind, name := row[0].String, row[1].String
		if table, isSaved := s[name]; isSaved && kind == "TABLE" {
			err = table.restore(ctx, db, name)
			restored++
		} else {
			_, err = db.ExecContext(ctx, "DROP "+kind+" IF EXISTS `"+name+"`")
		}
		if err != nil {
			return false, err
		}
	}
	if restored < len(s) {
		return false, nil
	}

	// The IDs of outgoing messages derive from this ID, and tests share their brokers.
	const installation = "yekbar_installation"
	if _, err := db.ExecContext(ctx, "UPDATE "+installation+" SET id = LOWER(HEX(RANDOM_BYTES(16)))"); err != nil {
		return false, err
	}
	s[installation], err = readTable(ctx, db, installation)
	return err == nil, err
}

// endOtherSessions kills the other sessions in the database, and waits until they are gone.
// KILL returns at once, and a COMMIT that has begun could still add rows.
func endOtherSessions(ctx context.Context, db *sql.Conn) error {
	var database string
	if err := db.QueryRowContext(ctx, "SELECT DATABASE()").Scan(&database); err != nil {
		return err
	}
	return await.Poll(ctx, databaseBound, func(ctx context.Context) error {
		left, err := otherSessions(ctx, db, database)
		if err != nil || len(left) == 0 {
			return err
		}
		return errors.Join(fmt.Errorf("the sessions %v are still open", left), KillMariaDBSessions(ctx, db, database))
	})
}

func readTable(ctx context.Context, db *sql.Conn, name string) (table savedTable, err error) {
	if err := db.QueryRowContext(ctx, "SHOW CREATE TABLE "+name).Scan(new(string), &table.definition); err != nil {
		return table, err
	}
	table.rows, err = queryTexts(ctx, db, "SELECT * FROM "+name)
	return table, err
}

// restore creates the table again if it has changed. Most tests change only a few tables.
// DELETE would be quicker, but InnoDB still locks deleted rows until it has purged them.
func (saved savedTable) restore(ctx context.Context, db *sql.Conn, name string) error {
	now, err := readTable(ctx, db, name)
	if err != nil {
		return err
	}
	if now.definition == saved.definition && slices.EqualFunc(now.rows, saved.rows, slices.Equal) {
		return nil
	}

	for _, statement := range []string{"DROP TABLE " + name, saved.definition} {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	if len(saved.rows) == 0 {
		return nil
	}

	var tuples []string
	var values []any
	for _, row := range saved.rows {
		tuples = append(tuples, "(?"+strings.Repeat(", ?", len(row)-1)+")")
		for _, value := range row {
			values = append(values, value)
		}
	}
	_, err = db.ExecContext(ctx, "INSERT INTO "+name+" VALUES "+strings.Join(tuples, ", "), values...)
	return err
}

// queryTexts returns all rows of a query, with each value as text.
func queryTexts(ctx context.Context, db *sql.Conn, query string) (all [][]sql.NullString, err error) {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}

	for rows.Next() {
		row := make([]sql.NullString, len(columns))
		targets := make([]any, len(columns))
		for i := range row {
			targets[i] = &row[i]
		}
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		all = append(all, row)
	}
	return all, rows.Err()
}
