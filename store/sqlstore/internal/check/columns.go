package check

import (
	"database/sql"
	"maps"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// Columns reports each table and column that a migration made and that is
// missing. The tables' version doesn't show that. complete is false if
// something is missing.
func (c *Checker) Columns() (complete bool, err error) {
	want, err := tablerepair.ColumnsAt(c.sql.Kind, schema.Version)
	if err != nil {
		return false, err
	}
	have, err := c.existingColumns()
	if err != nil {
		return false, err
	}
	before := len(c.problems)
	for _, table := range slices.Sorted(maps.Keys(want)) {
		columns, there := have[c.fold(c.sql.Names.Bare(c.sql.Kind, table))]
		if there {
			err = c.missingColumns(table, want[table], columns)
		} else {
			err = c.missingTable(table)
		}
		if err != nil {
			return false, err
		}
	}

	err = c.hiddenTables()
	return len(c.problems) == before, err
}

// hiddenTables reports the hidden tables if every program needs one of them. It then also names
// the others, so that the outbox and effects work after the GRANTs.
func (c *Checker) hiddenTables() error {
	if !slices.ContainsFunc(c.hidden, func(table string) bool { return tables.Of(table).Required }) {
		return nil
	}
	for _, table := range c.hidden {
		if err := c.hiddenTable(c.sql.Table(table)); err != nil {
			return err
		}
	}
	return nil
}

// missingTable reports a table that is missing, or notes one that MariaDB or MySQL hides
// because this user has no rights to it. Migrate can't repair that: it decides
// by the version, and must not put an empty table in the place of one that had
// claims.
func (c *Checker) missingTable(table string) error {
	name := c.sql.Table(table)
	if c.sql.Kind == schema.MariaDB {
		_, err := c.list(query.Clauses("SELECT 1", "FROM "+name, "LIMIT 0"))
		switch number, _ := sqlerror.Number(err); {
		case err == nil:
			return nil
		case number == dberr.AccessDenied:
			c.hidden = append(c.hidden, table)
			return nil
		case number != dberr.NoSuchTable:
			return c.failed("table "+name, err)
		}
	}
	create, err := tablerepair.MakeTableAt(c.sql.Names, c.sql.Kind, table, schema.Version)
	if err != nil {
		return err
	}

	if harm, ok := harmOfEmptyTable[table]; ok {
		c.problem(yekbar.ErrSchema, "table %s is missing, and %s: restore it from a backup. Only if its rows don't matter, create it: %s", name, harm, create)
	} else {
		c.problem(yekbar.ErrSchema, "table %s is missing: restore it from a backup, or create it: %s", name, create)
	}
	return nil
}

// harmOfEmptyTable says what happens if an empty table takes the place of a lost one.
var harmOfEmptyTable = map[string]string{
	schema.ProcessedMessages: "without its claims every message that is delivered again is applied again",
	schema.HeldMessages:      "without its rows the parked messages, dead letters and planned effects are lost",
	schema.Results:           "without its rows a repeated request can't get its stored response",
	schema.Consumers:         "without its rows all pauses end, and messages whose claims were pruned can be applied again",
	schema.OutboxMessages:    "without its rows the unsent messages are lost",
	schema.OutboxKeys:        "without its rows later messages overtake those that have failed",
	schema.QueueMessages:     "without its rows the queued messages are lost",
	schema.EffectCalls:       "without its rows a call that has begun is made again",
	schema.EntityVersions:    "without its rows an outdated message is applied",
	schema.Installation:      "without its ID a handler that runs again gives its messages and calls new IDs",
}

// hiddenTable reports missing rights, with the GRANT for this user:
// 'name'@'host', in quotes.
func (c *Checker) hiddenTable(name string) error {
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
func (c *Checker) missingColumns(table string, want, have []string) error {
	without := func(list, others []string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.Contains(others, name) })
	}
	name, d := c.sql.Table(table), c.sql.Kind
	missing, unknown := without(want, have), without(have, want)
	if len(missing) == 1 && len(unknown) == 1 {
		c.problem(yekbar.ErrSchema, "table %s has no column %s, but one called %s: ALTER TABLE %[1]s RENAME COLUMN %[4]s TO %[5]s",
			name, missing[0], unknown[0], schema.Quote(d, unknown[0]), schema.Quote(d, missing[0]))
		return nil
	}
	for _, column := range missing {
		repair, err := tablerepair.MakeColumn(c.sql.Names, d, table, column)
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
func (c *Checker) fold(name string) string {
	if c.sql.Kind == schema.PostgreSQL {
		return name
	}
	return strings.ToLower(name)
}

// existingColumns returns the columns of each table that exists.
func (c *Checker) existingColumns() (map[string][]string, error) {
	var text string
	var args []any
	switch c.sql.Kind {
	case schema.PostgreSQL:
		text = query.Clauses(
			"SELECT c.relname, a.attname",
			query.FromSchema,
			"JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped",
			"WHERE c.relkind IN ('r', 'p')",
		)
		args = []any{c.sql.Names.SchemaName()}
	case schema.MariaDB:
		text = query.Clauses(
			"SELECT TABLE_NAME, COLUMN_NAME",
			"FROM information_schema.COLUMNS",
			"WHERE TABLE_SCHEMA = DATABASE() AND "+sqltext.IsOwnTable(c.sql.Names),
		)
	case schema.SQLite:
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
