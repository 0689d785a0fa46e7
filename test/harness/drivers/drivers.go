// Package drivers lists the database/sql drivers with which the tests run, and
// makes a new database on a real server for each.
package drivers

import (
	"database/sql"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // registers a driver
	_ "github.com/lib/pq"              // registers a driver
	_ "modernc.org/sqlite"             // registers a driver

	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A Driver is a database/sql driver with which sqlstore is tested.
type Driver struct {
	Name    string // name of the subtest
	SQL     string // the driver's name for sql.Open
	Dialect sqlstore.Dialect
	// DSN creates an empty database and returns its data source name.
	DSN func(t testing.TB) string
	// Second marks the second driver or server of a dialect. Each skips it in the short tests.
	Second bool
	// URL creates an empty database in the shared server, and Start starts a server for one
	// test. Both are nil for SQLite.
	URL   func(testing.TB) string
	Start func(testing.TB, servers.Options) *servers.Server

	server servers.Kind // empty for SQLite
}

// All returns all drivers. The one named mysql connects to MariaDB, and the one named
// MySQL to MySQL.
func All() []Driver {
	file := func(options string) func(testing.TB) string {
		return func(t testing.TB) string { return "file:" + filepath.Join(t.TempDir(), "test.db") + options }
	}
	return []Driver{
		Driver{Name: "pgx", SQL: "pgx", Dialect: sqlstore.PostgreSQL, server: servers.KindPostgreSQL, Start: servers.StartPostgreSQL}.On(servers.PostgreSQL),
		Driver{Name: "pq", SQL: "postgres", Dialect: sqlstore.PostgreSQL, server: servers.KindPostgreSQL, Start: servers.StartPostgreSQL, Second: true}.On(servers.PostgreSQL),
		Driver{Name: "mysql", SQL: "mysql", Dialect: sqlstore.MariaDB, server: servers.KindMariaDB, Start: servers.StartMariaDB}.On(servers.MariaDB),
		Driver{Name: "MySQL", SQL: "mysql", Dialect: sqlstore.MariaDB, server: servers.KindMySQL, Start: servers.StartMySQL, Second: true}.On(servers.MySQL),
		{Name: "modernc", SQL: "sqlite", Dialect: sqlstore.SQLite, DSN: file("?_pragma=foreign_keys(1)&_pragma=busy_timeout(5000)")},
		{Name: "mattn", SQL: "sqlite3", Dialect: sqlstore.SQLite, DSN: file("?_foreign_keys=on&_busy_timeout=5000"), Second: true},
	}
}

// On returns d with the databases whose URLs url returns.
func (d Driver) On(url func(testing.TB) string) Driver {
	d.URL, d.DSN = url, url
	if d.Dialect == sqlstore.MariaDB {
		d.DSN = func(t testing.TB) string { return MariaDSN(t, url(t)) }
	}
	return d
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
func Each(t *testing.T, run func(t *testing.T, d Driver)) { each(t, All(), "", run) }

// EachWithMySQL is like Each, but MySQL is among the short tests.
func EachWithMySQL(t *testing.T, run func(t *testing.T, d Driver)) { each(t, All(), "MySQL", run) }

// MariaDBAndMySQL runs a test on these two servers, in parallel. Both are among the short tests.
func MariaDBAndMySQL(t *testing.T, run func(t *testing.T, d Driver)) {
	each(t, []Driver{Named(t, "mysql"), Named(t, "MySQL")}, "MySQL", run)
}

// These is like Each, for the drivers with these names.
func These(t *testing.T, names []string, run func(t *testing.T, d Driver)) {
	each(t, slices.DeleteFunc(All(), func(d Driver) bool { return !slices.Contains(names, d.Name) }), "", run)
}

// MariaDBThenMySQL is like MariaDBAndMySQL, but MySQL is a long test.
func MariaDBThenMySQL(t *testing.T, run func(t *testing.T, d Driver)) {
	These(t, []string{"mysql", "MySQL"}, run)
}

func each(t *testing.T, drivers []Driver, alsoShort string, run func(t *testing.T, d Driver)) {
	for _, d := range drivers {
		t.Run(d.Name, func(t *testing.T) {
			if d.Second && d.Name != alsoShort {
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

// IsMySQL reports whether the server is MySQL. It may also stand in for MariaDB.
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
