package storage

import (
	"context"
)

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
	// the version that this release needs for all its features.
	SchemaVersion(ctx context.Context) (have, want int, err error)
}
