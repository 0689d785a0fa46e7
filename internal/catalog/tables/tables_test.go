package tables_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
)

func columnsOf(table tables.Table) []string {
	columns := strings.Fields(table.Other)
	for _, c := range table.Content {
		columns = append(columns, c.Name)
	}
	return columns
}

func migrated(t *testing.T, d schema.Dialect, version int) map[string][]string {
	t.Helper()
	columns, err := tablerepair.ColumnsAt(d, version)
	if err != nil {
		t.Fatal(err)
	}
	return columns
}

// tablerepair.ColumnsAt knows only tables that have an entry, so this test reads the statements.
func TestEachMigratedTableHasAnEntry(t *testing.T) {
	create := regexp.MustCompile(`CREATE (?:\w+ )?TABLE (?:IF NOT EXISTS )?(\S+)`)
	for _, d := range schema.Dialects() {
		statements, err := schema.Statements(d, schema.Names{}, 0, schema.Version)
		if err != nil {
			t.Fatal(err)
		}
		created := create.FindAllStringSubmatch(strings.Join(statements, "\n"), -1)
		if len(created) < len(schema.Tables()) {
			t.Errorf("%s: the migrations create only %d tables", d, len(created))
		}
		for _, found := range created {
			if tables.Where(func(table tables.Table) bool { return schema.Names{}.Table(d, table.Name) == found[1] }) == nil {
				t.Errorf("%s: table %s has no entry in rows.go", d, found[1])
			}
		}
	}
}

func TestEachMigratedColumnHasAnEntry(t *testing.T) {
	for _, d := range schema.Dialects() {
		for name, have := range migrated(t, d, schema.Version) {
			listed := columnsOf(tables.Of(name))
			for _, column := range have {
				if !slices.Contains(listed, column) {
					t.Errorf("%s: column %s.%s has no entry in rows.go: add it to Content if erase must remove it, or else to Other", d, name, column)
				}
			}
			for i, column := range listed {
				isAdded := slices.Contains(have, column) || slices.Contains(migrated(t, schema.PostgreSQL, schema.Version)[name], column)
				if !isAdded || slices.Contains(listed[:i], column) {
					t.Errorf("%s: column %s.%s is listed twice, or no migration adds it", d, name, column)
				}
			}
		}
	}
}

func TestVersionsAreThoseOfTheMigrations(t *testing.T) {
	for _, d := range schema.Dialects() {
		for version := 1; version <= schema.Version; version++ {
			have := migrated(t, d, version)
			for _, table := range tables.All() {
				_, exists := have[table.Name]
				if exists != (table.Since <= version && (!table.OnlyMariaDB || d == schema.MariaDB)) {
					t.Errorf("%s, version %d: table %s exists: %v; correct its Since", d, version, table.Name, exists)
				}
			}
		}
	}
}

func TestEachTableSaysHowItIsRenamedAndErased(t *testing.T) {
	for _, table := range tables.All() {
		if strings.Contains(table.Other, "consumer") != (table.Rename != 0) {
			t.Errorf("table %s must have Rename if, and only if, a column names a consumer", table.Name)
		}
		if (len(table.Content) > 0) != (table.Erase != 0) {
			t.Errorf("table %s must have Erase if, and only if, it has Content", table.Name)
		}
		for _, c := range table.Content {
			if (table.Erase == tables.ClearsColumns) != (c.Cleared != "") {
				t.Errorf("column %s.%s must have Cleared if, and only if, erasing keeps its row", table.Name, c.Name)
			}
		}
	}
}
