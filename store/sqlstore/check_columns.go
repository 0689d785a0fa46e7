package sqlstore

import (
	"database/sql"
	"maps"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// columns reports each table and column that a migration made and that is
// missing. The tables' version doesn't show that. complete is false if
// something is missing.
func (c *checker) columns(version int) (complete bool, err error) {
	want, err := schema.ColumnsAt(c.dialect.schema(), version)
	if err != nil {
		return false, err
	}
	have, err := c.existingColumns()
	if err != nil {
		return false, err
	}
	before := len(c.problems)
	for _, table := range slices.Sorted(maps.Keys(want)) {
		columns, there := have[c.fold(c.names.Bare(c.dialect.schema(), table))]
		if there {
			err = c.missingColumns(table, want[table], columns)
		} else {
			err = c.missingTable(table, version)
		}
		if err != nil {
			return false, err
		}
	}
	return len(c.problems) == before, nil
}

// missingTable reports a table that is missing, or that MariaDB or MySQL hides
// because this user has no rights to it. Migrate can't repair that: it decides
// by the version, and must not put an empty table in the place of one that had
// claims.
func (c *checker) missingTable(table string, version int) error {
	name := c.sql.Table(table)
	if c.dialect == MariaDB {
		_, err := c.list(query.Clauses("SELECT 1", "FROM "+name, "LIMIT 0"))
		switch number, _ := sqlerror.Number(err); {
		case err == nil || number == accessDenied && !slices.Contains(schema.StoreTables(), table):
			return nil // the table exists, or not every program needs it
		case number == accessDenied:
			return c.hiddenTable(name)
		case number != noSuchTable:
			return c.failed("table "+name, err)
		}
	}
	create, err := c.names.MakeTableAt(c.dialect.schema(), table, version)
	if err != nil {
		return err
	}
	danger := ""
	if table == schema.ProcessedMessages {
		danger = ", and without its claims every message that is delivered again is applied again"
	}
	c.problem(yekbar.ErrSchema, "table %s is missing%s: restore it from a backup, or create it: %s", name, danger, create)
	return nil
}

// hiddenTable reports missing rights, with the GRANT for this user:
// 'name'@'host', in quotes.
func (c *checker) hiddenTable(name string) error {
	user, err := c.list(query.Clauses(
		"SELECT CONCAT(QUOTE(LEFT(CURRENT_USER(), CHAR_LENGTH(CURRENT_USER()) - CHAR_LENGTH(host) - 1)), '@', QUOTE(host))",
		"FROM (SELECT SUBSTRING_INDEX(CURRENT_USER(), '@', -1) AS host) h",
	))
	if err != nil || len(user) != 1 {
		return c.failed("name of the user", err)
	}
	c.problem(yekbar.ErrEnvironment, "this user has no rights to table %s: GRANT SELECT, INSERT, UPDATE, DELETE ON %[1]s TO %s", name, user[0])
	return nil
}

// missingColumns reports the columns of want that are not in have. If there is
// exactly one other column instead of one that is missing, that one was
// renamed.
func (c *checker) missingColumns(table string, want, have []string) error {
	without := func(list, others []string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.Contains(others, name) })
	}
	name, d := c.sql.Table(table), c.dialect.schema()
	missing, unknown := without(want, have), without(have, want)
	if len(missing) == 1 && len(unknown) == 1 {
		c.problem(yekbar.ErrSchema, "table %s has no column %s, but one called %s: ALTER TABLE %[1]s RENAME COLUMN %[4]s TO %[5]s",
			name, missing[0], unknown[0], schema.Quote(d, unknown[0]), schema.Quote(d, missing[0]))
		return nil
	}
	for _, column := range missing {
		repair, err := c.names.MakeColumn(d, table, column)
		if err != nil {
			return err
		}
		if repair == "" {
			repair = "restore the table from a backup (yekbar migrate --print shows how it was made)"
		}
		c.problem(yekbar.ErrSchema, "table %s has no column %s: %s", name, column, repair)
	}
	return nil
}

// fold returns the same name for names that the database doesn't tell apart.
func (c *checker) fold(name string) string {
	if c.dialect == PostgreSQL {
		return name
	}
	return strings.ToLower(name)
}

// existingColumns returns the columns of each table that exists.
func (c *checker) existingColumns() (map[string][]string, error) {
	var text string
	var args []any
	switch c.dialect {
	case PostgreSQL:
		text = query.Clauses(
			"SELECT c.relname, a.attname",
			fromSchema,
			"JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped",
			"WHERE c.relkind IN ('r', 'p')",
		)
		args = []any{c.names.SchemaName()}
	case MariaDB:
		text = query.Clauses(
			"SELECT TABLE_NAME, COLUMN_NAME",
			"FROM information_schema.COLUMNS",
			"WHERE TABLE_SCHEMA = DATABASE() AND "+sqltext.IsOwnTable(c.names),
		)
	case SQLite:
		text = query.Clauses(
			"SELECT m.name, t.name",
			"FROM main.sqlite_master m",
			"JOIN pragma_table_info(m.name, 'main') t",
			"WHERE m.type = 'table'",
		)
	}
	have := map[string][]string{}
	err := c.find("columns", func(rows *sql.Rows) error {
		var table, column string
		err := rows.Scan(&table, &column)
		have[c.fold(table)] = append(have[c.fold(table)], c.fold(column))
		return err
	}, text, args...)
	return have, err
}
