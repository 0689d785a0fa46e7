package initialrows

import (
	"fmt"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
)

// How many rows the migrations write into outbox_lanes and outbox_locks.
const (
	lanes = 64
	// LockSlots is the number of rows that lock ordering keys.
	LockSlots = 512
)

// Refill returns the statements that put the initial rows of these tables back. They keep the
// rows that exist, so several processes may run them at once.
//
// If the version is among them, they first create dropped tables. In a database with data, they
// create only those with initial rows. The store's Check then reports the others.
func (s State) Refill(lacking []string) (statements []string) {
	if slices.Contains(lacking, schema.SchemaVersion) {
		statements = s.create(func(t tables.Table) bool { return s.withData == "" || slices.Contains(lacking, t.Name) })
	}
	for _, table := range lacking {
		statements = append(statements, s.insert(table))
	}
	return statements
}

// RefillAll returns the statements that create all dropped tables and put all initial rows
// back, safe or not. It is for callers that are about to delete all data.
func (s State) RefillAll() []string {
	statements := s.create(func(tables.Table) bool { return true })
	for _, want := range s.expected() {
		if s.Lacks(want.table) || !s.Has(want.table) {
			statements = append(statements, s.insert(want.table))
		}
	}
	return statements
}

// NewInstallation returns the statement that gives the tables another ID.
func (s State) NewInstallation() string {
	return "UPDATE " + s.names.Table(s.dialect, schema.Installation) + " SET id = " + randomID[s.dialect]
}

// create returns the statements that create the chosen ones of the dropped tables, without rows.
func (s State) create(chosen func(tables.Table) bool) (statements []string) {
	for _, table := range tables.All() {
		if s.Has(table.Name) || !s.shouldHave(table) || !chosen(table) {
			continue
		}

		// Inspect has checked the names.
		text, _ := tablerepair.MakeTableAt(s.names, s.dialect, table.Name, min(s.Version, schema.Version))
		for statement := range strings.SplitSeq(text, "; ") {
			if !strings.HasPrefix(statement, "INSERT") {
				statements = append(statements, statement)
			}
		}
	}
	return statements
}

var (
	randomID = map[schema.Dialect]string{
		schema.PostgreSQL: "gen_random_uuid()::text",
		schema.MariaDB:    "LOWER(HEX(RANDOM_BYTES(16)))",
		schema.SQLite:     "lower(hex(randomblob(16)))",
	}

	// A lane's token must be higher than any that a running relay remembers. Otherwise that relay
	// would trust the rows in its memory. So the tokens begin at the clock's milliseconds.
	newToken = map[schema.Dialect]string{
		schema.PostgreSQL: "extract(epoch FROM now()) * 1000",
		schema.MariaDB:    "UNIX_TIMESTAMP(NOW(3)) * 1000",
		schema.SQLite:     "CAST(julianday('now') * 86400000 AS INTEGER)",
	}
)

// insert returns the statement that adds the missing initial rows of a table.
func (s State) insert(table string) string {
	into := "INTO " + s.names.Table(s.dialect, table) + " " + s.rowsOf(table)
	switch s.dialect {
	case schema.PostgreSQL:
		return "INSERT " + into + " ON CONFLICT DO NOTHING"
	case schema.MariaDB:
		return "INSERT IGNORE " + into
	}
	return "INSERT OR IGNORE " + into
}

// rowsOf returns the columns and values of an INSERT.
func (s State) rowsOf(table string) string {
	switch table {
	case schema.SchemaVersion:
		return fmt.Sprintf("(version, min_compatible) VALUES (%d, 1)", s.Version)
	case schema.Installation:
		return "(id) VALUES (" + randomID[s.dialect] + ")"
	case schema.OutboxLocks:
		return "(slot) " + s.selectNumbered(LockSlots, "i")
	}

	if s.relaysPaused { // the pause of the relays is stored in the lanes
		return "(lane, token, owner, leased_until) " + s.selectNumbered(lanes, "i, "+newToken[s.dialect]+", '"+recovery.NoRelay+"', '2200-01-01'")
	}
	return "(lane, token) " + s.selectNumbered(lanes, "i, "+newToken[s.dialect])
}

// selectNumbered returns a query with n rows. Its values can use i, which counts from 0.
func (s State) selectNumbered(n int, values string) string {
	if s.dialect == schema.PostgreSQL {
		return fmt.Sprintf("SELECT %s FROM generate_series(0, %d) i", values, n-1)
	}
	return fmt.Sprintf("WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < %d) SELECT %s FROM n", n-1, values)
}
