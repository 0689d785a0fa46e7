package drivers

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// Migrated returns d with databases that already have Yekbar's tables, under their default
// names. That saves each test a migration. The databases are in the shared server, and
// [servers.Migrated] says which tests can't use them.
func (d Driver) Migrated() Driver {
	if d.Dialect == sqlstore.SQLite {
		migrated := d
		migrated.DSN = d.copyMigratedFile
		return migrated
	}
	return d.On(func(t testing.TB) string { return servers.Migrated(t, d.server, d.migrateURL(t)) })
}

// MigratedIn is like [Driver.Migrated], for a server that a test has started.
func (d Driver) MigratedIn(server *servers.Server) Driver {
	return d.On(func(t testing.TB) string { return server.Migrated(t, d.migrateURL(t)) })
}

// MigratedPostgreSQL is like [servers.PostgreSQL], with the databases of [Driver.Migrated].
func MigratedPostgreSQL(t testing.TB) string {
	t.Helper()
	return Named(t, "pgx").Migrated().URL(t)
}

// migrateURL returns a function that migrates the database with a URL.
func (d Driver) migrateURL(t testing.TB) func(ctx context.Context, address string) error {
	return func(ctx context.Context, address string) error {
		if d.Dialect == sqlstore.MariaDB {
			address = MariaDSN(t, address)
		}
		return d.migrate(ctx, address)
	}
}

func (d Driver) migrate(ctx context.Context, dsn string) error {
	db, err := sqlstore.Open(d.SQL, dsn)
	if err != nil {
		return err
	}
	err = sqlstore.New(db, d.Dialect, sqlstore.Config{}).Migrate(ctx)
	return errors.Join(err, db.Close())
}

// copyMigratedFile returns the data source name of a new, migrated SQLite file.
func (d Driver) copyMigratedFile(t testing.TB) string {
	t.Helper()
	dsn := d.DSN(t)
	path, _, _ := strings.Cut(strings.TrimPrefix(dsn, "file:"), "?")
	must.Succeed(t, os.WriteFile(path, d.migratedFile(t), 0o600))

	// The IDs of outgoing messages derive from this ID, and tests share their brokers.
	db := d.Open(t, dsn, false)
	defer db.Close()
	_, err := db.ExecContext(t.Context(), "UPDATE yekbar_installation SET id = lower(hex(randomblob(16)))")
	must.Succeed(t, err)
	return dsn
}

// migratedFiles has the results of migratedFile, by the driver's name.
var migratedFiles sync.Map

// migratedFile returns the content of an SQLite file that this driver has migrated.
func (d Driver) migratedFile(t testing.TB) []byte {
	t.Helper()
	if content, ok := migratedFiles.Load(d.Name); ok {
		return content.([]byte)
	}

	path := filepath.Join(t.TempDir(), "migrated.db")
	must.Succeed(t, d.migrate(t.Context(), "file:"+path))
	content, err := os.ReadFile(path)
	must.Succeed(t, err)
	migratedFiles.Store(d.Name, content)
	return content
}
