// Package drivers lists the database/sql drivers with which the tests run, and
// makes a new database on a real server for each.
package drivers

import (
	"database/sql"
	"path/filepath"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // registers a driver
	_ "github.com/lib/pq"              // registers a driver
	_ "modernc.org/sqlite"             // registers a driver

	"github.com/yekbar-go/yekbar/internal/integration/servers"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// A Driver is a database/sql driver with which sqlstore is tested.
type Driver struct {
	Name    string // name of the subtest
	SQL     string // the driver's name for sql.Open
	Dialect sqlstore.Dialect
	// DSN creates an empty database and returns its data source name.
	DSN func(t testing.TB) string
	// Second marks the second driver of a database. The short tests skip it.
	Second bool
}

// All returns all drivers.
func All() []Driver {
	return []Driver{
		{"pgx", "pgx", sqlstore.PostgreSQL, servers.PostgreSQL, false},
		{"pq", "postgres", sqlstore.PostgreSQL, servers.PostgreSQL, true},
		{"mysql", "mysql", sqlstore.MariaDB, func(t testing.TB) string { return MariaDSN(t, servers.MariaDB(t)) }, false},
		{"modernc", "sqlite", sqlstore.SQLite, func(t testing.TB) string {
			return "file:" + filepath.Join(t.TempDir(), "test.db") + "?_pragma=foreign_keys(1)&_pragma=busy_timeout(5000)"
		}, false},
		{"mattn", "sqlite3", sqlstore.SQLite, func(t testing.TB) string {
			return "file:" + filepath.Join(t.TempDir(), "test.db") + "?_foreign_keys=on&_busy_timeout=5000"
		}, true},
	}
}

// Find returns the driver with this name, and whether there is one.
func Find(name string) (Driver, bool) {
	for _, d := range All() {
		if d.Name == name {
			return d, true
		}
	}
	return Driver{}, false
}

// Named returns the driver with this name. If there is none, the test ends.
func Named(t testing.TB, name string) Driver {
	t.Helper()
	d, ok := Find(name)
	if !ok {
		t.Fatalf("there is no driver %q", name)
	}
	return d
}

// Each runs a test with every driver, in parallel.
func Each(t *testing.T, run func(t *testing.T, d Driver)) {
	for _, d := range All() {
		t.Run(d.Name, func(t *testing.T) {
			if d.Second {
				servers.Long(t)
			}
			t.Parallel()
			run(t, d)
		})
	}
}

// MariaDSN turns a mysql:// URL into the data source name of the driver.
func MariaDSN(t testing.TB, url string) string {
	t.Helper()
	cfg, err := servers.MariaDBConfig(url)
	if err != nil {
		t.Fatal(err)
	}
	return cfg.FormatDSN()
}

// IsMySQL reports whether the server that stands for MariaDB is MySQL.
func IsMySQL(t testing.TB, db *sql.DB) bool {
	t.Helper()
	var version string
	if err := db.QueryRowContext(t.Context(), "SELECT VERSION()").Scan(&version); err != nil {
		t.Fatal(err)
	}
	return !strings.Contains(version, "MariaDB")
}

// Open opens a *sql.DB, with the guard of sqlstore or without it.
func (d Driver) Open(t testing.TB, dsn string, guarded bool) *sql.DB {
	t.Helper()
	open := sqlstore.Open
	if !guarded {
		open = sql.Open //nolint:forbidigo // without the guard, as asked
	}
	db, err := open(d.SQL, dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Logf("close the database: %v", err) // fails if the test has killed a connection
		}
	})
	return db
}

// Store returns a migrated store with a new database.
func (d Driver) Store(t testing.TB, c sqlstore.Config) (*sqlstore.Store, *sql.DB) {
	t.Helper()
	db := d.Open(t, d.DSN(t), true)
	s := sqlstore.New(db, d.Dialect, c)
	if err := s.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s, db
}
