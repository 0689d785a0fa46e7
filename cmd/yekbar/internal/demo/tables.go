package demo

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// The demo's tables, and its tables of Yekbar, have their own schema on
// PostgreSQL and their own prefix elsewhere.
var (
	shopNamespace = namespace{"yekbar_demo", "yekbar_demo_", []string{inventoryTable, journalTable, handledTable, paymentsTable, receiptsTable}}
	// The second service may use the same database as the first one.
	invoicesNamespace = namespace{"yekbar_demo_invoices", "yekbar_invoices_", []string{salesTable, journalTable}}
)

// A namespace says where the tables of a service are.
type namespace struct {
	schema, prefix string
	own            []string // the service's tables, without the marker and Yekbar's tables
}

const (
	markerTable    = "marker"    // marks the tables as the demo's, and as in use
	inventoryTable = "inventory" // the stock
	journalTable   = "journal"   // has a row for each time that an order was applied; no key prevents a second one
	salesTable     = "sales"     // the books of the second service
	handledTable   = "handled"   // the orders that --naive exists-check has handled
	paymentsTable  = "payments"  // what the payment provider has answered; with --effects
	receiptsTable  = "receipts"  // the receipts that were sent; with --effects
)

// markerText is the note in the marker table. The demo drops tables only if it
// finds this note.
const markerText = "made by yekbar demo, which drops these tables when it runs again"

const (
	// markInterval is how often a demo marks its tables as in use. inUseFor is
	// how long a mark is valid, in seconds by the database's clock.
	markInterval = 3 * time.Second
	inUseFor     = 12

	releaseTimeout = 15 * time.Second
)

// tables are the tables of a service.
type tables struct {
	namespace
	database *database.Database
	dialect  schema.Dialect
	names    schema.Names
	db       *sql.DB
	store    *sqlstore.Store
	patience time.Duration // how long statements that must succeed are retried
}

func newTables(c namespace, d *database.Database, db *sql.DB) *tables {
	return &tables{
		namespace: c,
		database:  d,
		dialect:   d.Dialect,
		names:     schema.Names{Schema: c.schema, Prefix: c.prefix},
		db:        db,
		patience:  time.Second,
		store:     sqlstore.New(db, d.Dialect, sqlstore.Config{Schema: c.schema, Prefix: c.prefix}),
	}
}

// table returns a table's qualified and quoted name.
func (t *tables) table(name string) string { return t.names.Table(t.dialect, name) }

// where returns the schema or prefix, for people.
func (t *tables) where() string {
	if t.dialect == schema.PostgreSQL {
		return "schema " + t.schema
	}
	return "tables " + t.prefix + "*"
}

// create makes empty tables. It first drops the tables of an earlier demo. If
// there are other tables with these names, it returns an error.
func (t *tables) create(ctx context.Context) error {
	if err := dbadmin.Reach(ctx, t.db); err != nil {
		if t.dialect == schema.SQLite {
			return t.fail("can't open it; does its folder exist, and is it an SQLite database?", err)
		}
		return t.database.Clean(fmt.Errorf("%s: %w", t.database, err))
	}
	if err := t.dropOwn(ctx); err != nil {
		return err
	}
	for _, statement := range t.definitions() {
		if _, err := t.db.ExecContext(ctx, statement); dbadmin.IsDenied(err) {
			return t.fail("can't make "+t.where()+"; the user needs the right to create them", err)
		} else if err != nil {
			return t.fail("can't make "+t.where(), err)
		}
	}
	if err := t.store.Migrate(ctx); err != nil {
		return t.fail("can't make Yekbar's tables", err)
	}
	return nil
}

// fail adds the database's name to an error, and removes its password.
func (t *tables) fail(what string, err error) error {
	return t.database.Clean(fmt.Errorf("%s: %s: %w", t.database, what, err))
}

// definitions returns the statements that make the marker and the service's
// tables, in this order.
func (t *tables) definitions() []string {
	text, name, end := "text", "text", ""
	var first []string
	switch t.dialect {
	case schema.PostgreSQL:
		name = `text COLLATE "C"`
		first = []string{`DO $demo$ BEGIN
			IF NOT EXISTS (SELECT FROM pg_catalog.pg_namespace WHERE nspname = '` + t.schema + `') THEN CREATE SCHEMA ` + t.schema + `; END IF;
		END $demo$`}
	case schema.MariaDB:
		// VARBINARY compares byte for byte, as the names' types on the other
		// databases do.
		text, name, end = "VARCHAR(255)", "VARBINARY(255)", " ENGINE=InnoDB DEFAULT CHARSET=utf8mb4"
	case schema.SQLite:
		end = " STRICT"
	}
	integer := "bigint"
	if t.dialect == schema.SQLite {
		integer = "integer"
	}
	all := append(first,
		fmt.Sprintf("CREATE TABLE %s (note %s NOT NULL PRIMARY KEY, alive_at %s NOT NULL)%s", t.table(markerTable), text, integer, end),
		fmt.Sprintf("INSERT INTO %s (note, alive_at) VALUES ('%s', %s)", t.table(markerTable), markerText, t.now()))
	columns := map[string]string{
		inventoryTable: fmt.Sprintf("sku %s NOT NULL PRIMARY KEY, opening %s NOT NULL, units %[2]s NOT NULL", name, integer),
		salesTable:     fmt.Sprintf("sku %s NOT NULL PRIMARY KEY, units %s NOT NULL, order_lines %[2]s NOT NULL", name, integer),
		journalTable:   fmt.Sprintf("invoice %s NOT NULL, mark %[1]s NOT NULL, PRIMARY KEY (invoice, mark)", name),
		handledTable:   fmt.Sprintf("invoice %s NOT NULL, mark %[1]s NOT NULL, PRIMARY KEY (invoice, mark)", name),
	}
	for _, effects := range []string{paymentsTable, receiptsTable} {
		columns[effects] = fmt.Sprintf("invoice %s NOT NULL, mark %[1]s NOT NULL, status %[1]s NOT NULL, PRIMARY KEY (invoice, mark)", name)
	}
	for _, own := range t.own {
		all = append(all, fmt.Sprintf("CREATE TABLE %s (%s)%s", t.table(own), columns[own], end))
	}
	return all
}

// now returns an expression for the time of the database's clock in seconds.
func (t *tables) now() string {
	switch t.dialect {
	case schema.PostgreSQL:
		return "extract(epoch FROM clock_timestamp())::bigint"
	case schema.MariaDB:
		return "UNIX_TIMESTAMP()"
	}
	return "unixepoch()"
}

// existing returns the names of the tables in the demo's schema, or with its
// prefix.
func (t *tables) existing(ctx context.Context) ([]string, error) {
	query := map[schema.Dialect]string{
		schema.PostgreSQL: "SELECT tablename FROM pg_catalog.pg_tables WHERE schemaname = '" + t.schema + "'",
		schema.MariaDB:    "SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE()",
		schema.SQLite:     "SELECT name FROM sqlite_schema WHERE type = 'table'",
	}[t.dialect]
	rows, err := t.db.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var names []string
	for rows.Next() {
		var name string
		if err := rows.Scan(&name); err != nil {
			return nil, err
		}
		if t.dialect == schema.PostgreSQL || strings.HasPrefix(name, t.prefix) {
			names = append(names, name)
		}
	}
	return names, errors.Join(rows.Err(), rows.Close())
}

// dropOwn drops the tables of an earlier demo. The marker is dropped last, so
// that an interrupted dropOwn can be repeated.
func (t *tables) dropOwn(ctx context.Context) error {
	names, err := t.existing(ctx)
	if err != nil {
		return t.fail("can't list the tables", err)
	}
	if len(names) == 0 {
		return nil
	}
	marked := false
	for _, n := range names {
		marked = marked || n == t.names.Bare(t.dialect, markerTable)
	}
	foreign := fmt.Errorf("%s: %s has tables (%s) that yekbar demo has not made. Drop them, or use another database", t.database, t.where(), strings.Join(names, ", "))
	if !marked {
		return foreign
	}
	var note string
	var age int64
	err = t.db.QueryRowContext(ctx, "SELECT note, "+t.now()+" - alive_at FROM "+t.table(markerTable)).Scan(&note, &age)
	if err != nil || note != markerText {
		return foreign
	}
	if age < inUseFor {
		return fmt.Errorf("%s: another yekbar demo is using %s (it marked them %d seconds ago). Wait until it has ended, or use another database", t.database, t.where(), age)
	}
	drop := func(table string) error {
		if _, err := t.db.ExecContext(ctx, "DROP TABLE IF EXISTS "+t.table(table)); err != nil {
			return t.fail("can't drop the table of an earlier demo", err)
		}
		return nil
	}
	for _, table := range t.own {
		if err := drop(table); err != nil {
			return err
		}
	}
	if err := database.BackendOf(t.store).MigrateTo(ctx, 0); err != nil {
		return t.fail("can't drop Yekbar's tables of an earlier demo", err)
	}
	return drop(markerTable)
}

// keepInUse marks the tables as in use until ctx ends. It ignores errors: the
// next mark follows soon, and if the database stays unavailable, the rest of
// the demo reports it.
func (t *tables) keepInUse(ctx context.Context) {
	ticks := time.NewTicker(markInterval)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks.C:
			_, _ = t.db.ExecContext(ctx, "UPDATE "+t.table(markerTable)+" SET alive_at = "+t.now())
		}
	}
}

// release removes the mark, so that another demo can replace the tables at once.
func (t *tables) release(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	if err := t.execRetrying(ctx, "UPDATE "+t.table(markerTable)+" SET alive_at = 0", nil); err != nil {
		return t.fail("can't mark the tables as free", err)
	}
	return nil
}
