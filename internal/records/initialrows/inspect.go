package initialrows

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A Querier is a *sql.DB, a *sql.Conn or a *sql.Tx.
type Querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// Inspect looks for missing initial rows. It changes nothing, and leaves out the tables that the
// user may not read.
func Inspect(ctx context.Context, db Querier, d schema.Dialect, names schema.Names) (State, error) {
	if err := names.Validate(d); err != nil {
		return State{}, err
	}

	i := &inspection{State: State{dialect: d, names: names}, ctx: ctx, db: db}
	i.run()
	if i.err != nil {
		return State{}, fmt.Errorf("look for the rows that migrations wrote: %w", i.err)
	}
	return i.State, nil
}

// An inspection fills a State. After its first error it sends no more queries.
type inspection struct {
	State
	ctx    context.Context
	db     Querier
	denied map[string]bool // tables that the user may not read
	err    error
}

func (i *inspection) run() {
	i.readCatalog()
	if len(i.columns) == 0 {
		return
	}

	if i.read(&i.Version, "version", schema.SchemaVersion, "") {
		i.withVersion()
	} else if !i.denied[schema.SchemaVersion] {
		i.withoutVersion()
	}
}

// withVersion leaves dropped tables to the store's Check, which names them.
func (i *inspection) withVersion() {
	for _, want := range i.expected() {
		if i.Has(want.table) && i.hasFewer(want) {
			i.Lacking = append(i.Lacking, want.table)
		}
	}
	if len(i.Lacking) > 0 {
		i.readCircumstances()
	}
}

func (i *inspection) withoutVersion() {
	i.inferVersion()
	for _, want := range i.expected() {
		if !i.Has(want.table) || i.hasFewer(want) {
			i.Lacking = append(i.Lacking, want.table)
		}
	}
	i.readCircumstances()

	// MariaDB commits each statement, and the first migration writes the version last.
	firstMigration := i.dialect == schema.MariaDB && i.Version == 1 && i.withData == ""

	switch {
	case i.read(&i.Version, "version", schema.SchemaVersion, ""):
		i.Lacking = nil // another process has just put the rows back, and the data may be its own
	case firstMigration:
		i.Version = 0
		i.Lacking = nil
	}
}

// A rowCount says how many initial rows a table has.
type rowCount struct {
	table string
	rows  int
}

// expected returns the initial rows of the tables' version. The version's row comes last,
// because it lets workers start.
func (s State) expected() (counts []rowCount) {
	for _, count := range []rowCount{{schema.Installation, 1}, {schema.OutboxLanes, lanes}, {schema.OutboxLocks, LockSlots}, {schema.SchemaVersion, 1}} {
		if s.shouldHave(tables.Of(count.table)) {
			counts = append(counts, count)
		}
	}
	return counts
}

func (i *inspection) hasFewer(want rowCount) bool {
	var rows int
	return i.read(&rows, "COUNT(*)", want.table, "") && rows < want.rows
}

// read scans a value of a table's first row, and reports whether there is one. rest follows FROM.
func (i *inspection) read(dest any, value, table, rest string) (found bool) {
	// MariaDB hides a table from a user without rights. Only a query tells it from a dropped one.
	dropped := !i.Has(table) && i.dialect != schema.MariaDB
	if i.err != nil || i.denied[table] || dropped {
		return false
	}

	found = i.ask(dest, "SELECT "+value+" FROM "+i.names.Table(i.dialect, table)+" "+rest+" LIMIT 1")
	switch code := sqlerror.StateOrNumber(i.err); {
	case code == "1142", code == "1143": // no right to the table, or to a column
		i.denied[table] = true
		i.err = nil
	case sqlerror.NoSuchTable(i.err): // another migration may have dropped it since the catalog was read
		i.err = nil
	}
	return found
}

// ask scans the only value of a query, and reports whether it has a row.
func (i *inspection) ask(dest any, text string, args ...any) (found bool) {
	if i.err != nil {
		return false
	}

	err := i.db.QueryRowContext(i.ctx, text, args...).Scan(dest)
	if !errors.Is(err, sql.ErrNoRows) {
		i.err = err
	}
	return err == nil
}
