package initialrows

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A State is the result of Inspect.
type State struct {
	// Version is the version of the tables, or 0 if there are none. If its row is missing, it
	// is inferred from the columns and functions that exist.
	Version int
	// Lacking has the tables that lack initial rows.
	Lacking []string

	dialect schema.Dialect
	names   schema.Names
	columns map[string][]string // of each table that exists

	// These are read only if rows are missing.
	loading      bool   // another session is loading a backup
	withData     string // a table that has data from the use of Yekbar, or ""
	newerColumn  string // a column that this release doesn't know, or ""
	relaysPaused bool   // by yekbar pause --all
}

// Lacks reports whether a table lacks initial rows.
func (s State) Lacks(table string) bool { return slices.Contains(s.Lacking, table) }

// Has reports whether a table exists.
func (s State) Has(table string) bool { return s.columns[table] != nil }

// shouldHave reports whether the migrations of this dialect and version create a table.
func (s State) shouldHave(table tables.Table) bool {
	inDialect := !table.OnlyMariaDB || s.dialect == schema.MariaDB
	return inDialect && table.Since <= s.Version
}

// Tables returns the tables that exist.
func (s State) Tables() []string { return slices.Sorted(maps.Keys(s.columns)) }

// Safe returns the lacking tables whose rows may be put back without asking a person.
func (s State) Safe() []string {
	switch {
	case s.loading, s.newerColumn != "":
		return nil
	case s.withData == "", s.migrationsRepeat():
		return s.Lacking
	case s.Lacks(schema.SchemaVersion):
		return nil
	}

	// With another ID, a handler that runs again would give its messages and calls other IDs.
	return slices.DeleteFunc(slices.Clone(s.Lacking), func(table string) bool { return table == schema.Installation })
}

// migrationsRepeat is true on MariaDB and MySQL if the version is missing, and claims exist.
// Released versions repeat their migrations there, and start. A dump has the claims before the
// version's table, so they are complete.
func (s State) migrationsRepeat() bool {
	versionIsEmpty := s.Has(schema.SchemaVersion) && s.Lacks(schema.SchemaVersion)
	return s.dialect == schema.MariaDB && versionIsEmpty && s.withData == schema.ProcessedMessages
}

// WithoutRestore returns the state after a person has said that nothing was restored. Data in
// the tables is then no reason to wait.
func (s State) WithoutRestore() State {
	s.withData = ""
	return s
}

// Problem says which rows are missing.
func (s State) Problem() string {
	var names []string
	for _, table := range s.Lacking {
		names = append(names, s.names.Bare(s.dialect, table))
	}
	return "rows that migrations wrote are missing from " + strings.Join(names, ", ")
}

// Cure says how to get the rows back. SQL stands at its end, so that it can be copied.
func (s State) Cure() string {
	switch {
	case len(s.Safe()) == len(s.Lacking):
		return "run yekbar migrate, or call Migrate, after a TRUNCATE or a dump of the schema only; if a backup is still to be loaded, load it instead"
	case s.loading:
		return "another session is loading data into this database; wait until it has finished, and run yekbar migrate"
	}

	statements := strings.Join(s.Refill(s.Lacking), "; ")
	if s.withData == "" {
		return "this release doesn't know column " + s.newerColumn + ", so run yekbar migrate of the release that has added it. If the column is your own, run: " + statements
	}
	return "table " + s.names.Bare(s.dialect, s.withData) + " has data, so a restore may be incomplete: finish or repeat it, or messages can take effect twice. " +
		"If nothing was restored, use yekbar recover --nothing-restored --reason TEXT, or run: " + statements
}

// Err returns nil if no row is missing, and otherwise yekbar.ErrSchema with Problem and Cure.
func (s State) Err() error {
	if len(s.Lacking) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s: %s", yekbar.ErrSchema, s.Problem(), s.Cure())
}
