package yekbar

import (
	"context"
)

// A Checker examines the database for everything that the store depends on: the
// tables and their version, IDs compared byte for byte, a primary key of claims
// that is not deferrable, and no trigger or rule that swallows a claim. Its error
// wraps ErrSchema, ErrEnvironment or ErrUnavailable and says how to repair the
// database. A Consumer calls Check before its first message.
type Checker interface {
	Check(ctx context.Context) error
}

// A Validator reports all problems of a store's configuration at once, without
// connecting. NewConsumer calls it.
type Validator interface {
	Validate() error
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
	// the version that this release needs for all its features.
	SchemaVersion(ctx context.Context) (have, want int, err error)
}
