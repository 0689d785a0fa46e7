package initialrows

import (
	"errors"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
)

// readCatalog reads the columns of Yekbar's tables.
func (i *inspection) readCatalog() {
	fold := strings.ToLower
	if i.dialect == schema.PostgreSQL {
		fold = strings.Clone
	}
	tableCalled := map[string]string{}
	for _, table := range tables.All() {
		tableCalled[fold(i.names.Bare(i.dialect, table.Name))] = table.Name
	}

	text, args := i.columnsQuery()
	rows, err := i.db.QueryContext(i.ctx, text, args...)
	if err != nil {
		i.err = err
		return
	}
	defer rows.Close()

	i.columns = map[string][]string{}
	i.denied = map[string]bool{}
	for err == nil && rows.Next() {
		var name, column string
		var denied bool
		err = rows.Scan(&name, &column, &denied)
		if table, ours := tableCalled[fold(name)]; ours {
			i.columns[table] = append(i.columns[table], fold(column))
			i.denied[table] = denied
		}
	}
	i.err = errors.Join(err, rows.Err())
}

// columnsQuery selects each table's name, its columns, and whether the user is known to lack the
// right to read it. On PostgreSQL, a refused query would end the transaction.
func (i *inspection) columnsQuery() (text string, args []any) {
	switch i.dialect {
	case schema.PostgreSQL:
		return `SELECT c.relname, a.attname,
  NOT (pg_catalog.has_schema_privilege(n.oid, 'USAGE') AND pg_catalog.has_table_privilege(c.oid, 'SELECT'))
FROM pg_catalog.pg_class c
JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace AND n.nspname = $1
JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
WHERE c.relkind IN ('r', 'p')`, []any{i.names.SchemaName()}
	case schema.MariaDB:
		return `SELECT TABLE_NAME, COLUMN_NAME, 0
FROM information_schema.COLUMNS
WHERE TABLE_SCHEMA = DATABASE() AND ` + sqltext.IsOwnTable(i.names), nil
	}

	// A virtual table of the user has no root page, and may need a module that this program lacks.
	return `SELECT m.name, t.name, 0
FROM main.sqlite_master m
JOIN pragma_table_info(m.name, 'main') t
WHERE m.type = 'table' AND m.rootpage > 0`, nil
}

// inferVersion finds the last migration that has added a column which exists. Later migrations
// without columns can run again, except for those that create functions.
func (i *inspection) inferVersion() {
	var known map[string][]string // the columns of the version before
	for version := 1; version <= schema.Version; version++ {
		columns, _ := tablerepair.ColumnsAt(i.dialect, version) // Inspect has checked the dialect
		for table, want := range columns {
			isNew := len(known[table]) == 0
			complete := len(without(want, i.columns[table])) == 0
			switch {
			case isNew && !complete:
				delete(i.columns, table) // a table of the user may have this name
			case complete && len(want) > len(known[table]):
				i.Version = version
			}
		}
		known = columns
	}

	if i.dialect == schema.PostgreSQL && i.Version == 7 {
		i.ask(&i.Version, versionOfFunctions, i.names.SchemaName())
	}

	// Version 13 changes only PostgreSQL.
	if i.dialect != schema.PostgreSQL && i.Version == 12 {
		i.Version = 13
	}

	// A newer release would fail to repeat its migration, except on MariaDB.
	for _, table := range i.Tables() {
		if unknown := without(i.columns[table], known[table]); len(unknown) > 0 && i.dialect != schema.MariaDB {
			i.newerColumn = unknown[0] + " of " + i.names.Bare(i.dialect, table)
		}
	}
}

// versionOfFunctions tells the versions 7 to 9 apart. Version 10 only replaces a function.
const versionOfFunctions = `SELECT CASE
  WHEN COUNT(*) FILTER (WHERE p.proname = 'claim_guard') > 0 THEN 9
  WHEN COUNT(*) FILTER (WHERE p.proname = 'outbox_add') > 1 THEN 8
  ELSE 7 END
FROM pg_catalog.pg_proc p
JOIN pg_catalog.pg_namespace n ON n.oid = p.pronamespace AND n.nspname = $1`

func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(others, name) })
}
