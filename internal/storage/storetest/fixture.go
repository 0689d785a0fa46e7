package storetest

import (
	"context"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A Fixture makes the stores that the suite tests.
type Fixture[Tx any] struct {
	// New returns a store with an empty, migrated database of its own, and
	// cleans up with t.Cleanup. The suite calls it once for each check, from
	// several goroutines. The store's pool needs at least eight connections,
	// unless the database allows one writer only. Required.
	New func(t testing.TB) *Instance[Tx]
	// NewSingle is like New, but the pool has one connection. If it is nil, no
	// check runs with one connection.
	NewSingle func(t testing.TB) *Instance[Tx]
	// Dialect selects the SQL statements with which checks try to end a
	// transaction: "postgresql", "mariadb" or "sqlite". Leave it empty for a
	// store without SQL.
	Dialect string
	// Unguarded says that the store can't see the handler's statements, because
	// they go through a plain *sql.DB. Such a store need not refuse a statement
	// that ends the transaction, but may notice it afterwards. It need not
	// notice a database error that the handler hides.
	Unguarded bool
}

// An Instance is one new store, and functions that change its database as a
// user's handler does. The handler's tables are a set of counters. Their keys
// have lower-case ASCII letters, digits and "-". The suite returns the errors
// of these functions to the store, as a handler does.
type Instance[Tx any] struct {
	// Store is the store to test, in the type that its users get. Required.
	Store yekbar.Store[Tx]

	// Add adds n to the counter key in tx. It creates a missing counter with the
	// value n. If another transaction has changed the counter, Add waits for it,
	// or fails with an error that the store maps to ErrTransient. Required.
	Add func(ctx context.Context, tx Tx, key string, n int) error
	// Insert creates the counter key with the value 1 in tx. If the counter
	// exists, it returns the database's own unique violation. Required.
	Insert func(ctx context.Context, tx Tx, key string) error
	// Read returns the committed value of the counter key, or 0 if there is
	// none. The suite calls Read, Claims and Held only while it has no open
	// transaction. Required.
	Read func(ctx context.Context, key string) (int, error)
	// Begin begins a transaction without the store, as a user does. end commits
	// it or rolls it back. Required.
	Begin func(ctx context.Context) (tx Tx, end func(ctx context.Context, commit bool) error, err error)
	// Claims returns the number of rows in processed_messages. Required.
	Claims func(ctx context.Context) (int, error)

	// Held returns the number of held messages. Required.
	Held func(ctx context.Context) (int, error)
	// Later makes the database's clock appear later by d. It moves the clock, or
	// moves all stored times into the past. A negative d sets the clock back.
	// Required.
	Later func(ctx context.Context, d time.Duration) error
	// Savepoint calls fn in a savepoint of tx. If fn fails, it rolls back to the
	// savepoint and returns fn's error. Required.
	Savepoint func(ctx context.Context, tx Tx, fn func(ctx context.Context, tx Tx) error) error
	// Statements makes statements for a StatementStore. Required if the store is one.
	Statements *Statements

	// Linked is a store over the same database that has Links in its Config.
	// It may be Store itself.
	Linked yekbar.Store[Tx]

	// Exec executes an SQL statement in tx. Nil for a store without SQL.
	Exec func(ctx context.Context, tx Tx, sql string) error
	// OutboxSQL executes the statement of docs/send/from-sql.md that adds a message. The
	// suite first calls the store's InstallOutboxSQL, if it has one. Nil for a store
	// without that statement.
	OutboxSQL func(ctx context.Context, tx Tx, topic, key, payload, options string) error
	// Ends has the methods with which a handler could end tx, by name, such as
	// "Commit" and "Rollback". Nil if tx has no such methods.
	Ends map[string]func(ctx context.Context, tx Tx) error
	// Violations has statements that the database refuses because they violate a
	// constraint of the handler's tables, at once or at COMMIT. The name
	// describes the constraint.
	Violations map[string]func(ctx context.Context, tx Tx) error
	// Missing executes a statement on a table that does not exist. Nil for a
	// store without SQL.
	Missing func(ctx context.Context, tx Tx) error
	// Spoil makes Yekbar's table of results refuse every row, as a constraint
	// that somebody has added would. Nil for a store without SQL.
	Spoil func(ctx context.Context) error
	// Blocked waits until n transactions of the Instance wait for a lock, or
	// until ctx ends. It lets the suite start each step of a race at the right
	// moment. If it is nil, the order of the steps is left to chance. The suite
	// does not call it with a pool of one connection.
	Blocked func(ctx context.Context, n int) error
}

// Statements makes the statements with which the suite tests a StatementStore.
type Statements struct {
	// Add is Instance.Add as a statement.
	Add func(key string, n int) yekbar.Statement
	// Update is like Add, but changes no row if the counter does not exist.
	Update func(key string, n int) yekbar.Statement
	// Insert is Instance.Insert as a statement.
	Insert func(key string) yekbar.Statement
}
