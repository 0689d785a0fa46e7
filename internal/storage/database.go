package storage

import (
	"context"
	"database/sql"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/handlertx"
	"github.com/yekbar-go/yekbar/store/schema"
)

// database answers questions about the store's configuration, its pool and its server.
type database interface {
	// Validate reports all problems of the store's configuration at once, without connecting.
	Validate() error
	// Check examines the database for everything that the store depends on: the
	// tables and their version, IDs compared byte for byte, a primary key of claims
	// that is not deferrable, and no trigger or rule that swallows a claim. Its error
	// wraps ErrSchema, ErrEnvironment or ErrUnavailable and says how to repair the
	// database. A consumer calls Check before its first message.
	Check(ctx context.Context) error
	// Risks returns the settings of the database that endanger the guarantees.
	Risks(ctx context.Context) ([]yekbar.Warning, error)
	// Shard returns the name of the shard that has the tables, or "" if there is only one.
	Shard(ctx context.Context) (string, error)

	// Pool returns the driver's pool, which the store's workers must share, and its limit of
	// connections. That is 0 if there is nothing to divide. Pool is called for each attempt.
	Pool() (pool any, connections int)
	// PoolGuarded returns nil if the pool has a guard, or if the store's configuration allows it to
	// have none. Its error says how to add one.
	PoolGuarded() error
	handlertx.Pools

	// IsCopy reports whether the tables were loaded from a dump, or by logical replication, and
	// nobody has accepted that. It is false if the database has no sign of that.
	IsCopy(ctx context.Context) (bool, error)
	// AcceptCopy makes IsCopy false, until the tables are copied again.
	AcceptCopy(ctx context.Context) error
}

// Only stores with an SQL database have the rest of this file, and yekbar.StandbyStore. Find these
// interfaces with SQLOf, MigratorOf or yekbar.Find.

// An SQLStore keeps its tables in an SQL database.
type SQLStore interface {
	// Database lets operators' tools ask the database what no method of Backend answers.
	Database() (*sql.DB, schema.Dialect, schema.Names)
	// InstallOutboxSQL installs the statement with which other programs add to the outbox.
	InstallOutboxSQL(ctx context.Context) error
	// ForgetInstallation makes the store read the installation's ID again, after yekbartest.Reset.
	ForgetInstallation()
}

// SQLOf returns nil for a store without an SQL database.
func SQLOf(b Backend) SQLStore {
	store, _ := yekbar.Find[SQLStore](b)
	return store
}

// HasOneWriter reports whether the store's database allows one writing transaction at a time, as SQLite does.
func HasOneWriter(b Backend) bool {
	store := SQLOf(b)
	if store == nil {
		return false
	}

	_, dialect, _ := store.Database()
	return dialect == schema.SQLite
}

// A Migrator creates and changes Yekbar's tables. Any number of processes may
// call it at the same time.
type Migrator interface {
	// Migrate brings the tables to the version of this release. It never goes
	// back to an earlier version.
	Migrate(ctx context.Context) error
	// MigrateTo brings the tables to a version, later or earlier. 0 removes them.
	MigrateTo(ctx context.Context, version int) error
	// MigrationSQL returns the statements that lead from one version to another,
	// without connecting.
	MigrationSQL(from, to int) (string, error)
	// SchemaVersion returns the version of the tables (0: there are none) and
	// the version that this release needs.
	SchemaVersion(ctx context.Context) (have, want int, err error)
}

// MigratorOf returns nil for a store without tables.
func MigratorOf(b Backend) Migrator {
	migrator, _ := yekbar.Find[Migrator](b)
	return migrator
}

// A StatementStore sends the claim, the statements and COMMIT in one round trip,
// if the database allows it.
type StatementStore interface {
	// AttemptStatements is Store.Attempt with statements instead of a function:
	// ss[i] belongs to claims[i]. The statements of a claim that is not fresh
	// are not executed, or have no effect. If a statement changes fewer rows than
	// its MinRows, the attempt fails with a *RowsError.
	AttemptStatements(ctx context.Context, claims []yekbar.Claim, ss [][]yekbar.Statement) ([]yekbar.Claimed, error)
}
