// Package sqlstore_test tests sqlstore with real servers.
package sqlstore_test

import (
	"database/sql"
	"os"
	"testing"

	"github.com/yekbar-go/yekbar/internal/storage/storetest"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// Every driver passes the suite that every store must pass.
func TestSQLStoreSuite(t *testing.T) {
	t.Parallel()
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) { storetest.Run(t, sqlFixture{Driver: d.Migrated()}.suite()) })
}

// The suite passes at the isolation levels that are not the default. MariaDB and MySQL both lock
// as InnoDB does, so each gets one level.
func TestSQLStoreSuiteIsolation(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for name, levels := range map[string][]sql.IsolationLevel{
		"pgx":   {sql.LevelRepeatableRead, sql.LevelSerializable},
		"MySQL": {sql.LevelRepeatableRead},
		"mysql": {sql.LevelSerializable},
	} {
		for _, level := range levels {
			t.Run(name+", "+level.String(), func(t *testing.T) {
				t.Parallel()
				storetest.Run(t, sqlFixture{Driver: drivers.Named(t, name).Migrated(), config: sqlstore.Config{Isolation: level}}.suite())
			})
		}
	}
}

// Since 11.6.2, MariaDB by default fails a transaction that locks a row which is newer than
// its snapshot. Older ones have the setting too.
//
// A suite with its own server is not parallel. Its checks would queue behind those of all other
// suites, and it would hold its slot all that time.
func TestSQLStoreSuiteSnapshotIsolation(t *testing.T) {
	servers.Long(t)
	d := drivers.Named(t, "mysql")
	d = d.MigratedIn(d.Start(t, servers.Options{Steady: true, Settings: map[string]string{"loose-innodb-snapshot-isolation": "ON"}}))
	for _, level := range []sql.IsolationLevel{sql.LevelReadCommitted, sql.LevelRepeatableRead} {
		t.Run(level.String(), func(t *testing.T) {
			storetest.Run(t, sqlFixture{Driver: d, config: sqlstore.Config{Isolation: level}}.suite())
		})
	}
}

// The suite passes on MySQL with the settings of hosted servers. Like the test above, it is not parallel.
func TestSQLStoreSuiteWithGTIDs(t *testing.T) {
	servers.EachStrictMySQL(t, func(t *testing.T, server *servers.Server) {
		storetest.Run(t, sqlFixture{Driver: drivers.Named(t, "MySQL").MigratedIn(server)}.suite())
	})
}

// The suite passes without the guard on PostgreSQL, which aborts a transaction
// after a failed statement by itself.
func TestSQLStoreSuiteUnguarded(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for _, name := range []string{"pgx", "pq"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := unguarded
			f.Driver = drivers.Named(t, name).Migrated()
			storetest.Run(t, f.suite())
		})
	}
}

// The suite passes with another schema and another prefix. Each check needs a migration of its
// own here, so each dialect runs once, with its quickest driver and server.
func TestSQLStoreSuiteNames(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for _, name := range []string{"pgx", "mysql", "mattn"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			storetest.Run(t, sqlFixture{Driver: drivers.Named(t, name), config: sqlstore.Config{Schema: `Odd "schema"`, Prefix: "odd_"}}.suite())
		})
	}
}
