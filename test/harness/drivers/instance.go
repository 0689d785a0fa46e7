package drivers

import (
	"context"
	"database/sql"
	"testing"

	"github.com/yekbar-go/yekbar/internal/storage/storetest"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// Instance returns a migrated store over db, for the package storetest. dsn names the same
// database, which must be new.
func (d Driver) Instance(t testing.TB, db *sql.DB, dsn string, c sqlstore.Config) *storetest.Instance[*sql.Tx] {
	t.Helper()
	store := sqlstore.New(db, d.Dialect, c)
	if err := store.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	outside := d.Open(t, dsn, false) // a pool of its own, to see what was committed
	names := schema.Names{Schema: c.Schema, Prefix: c.Prefix}
	dialect := d.Dialect
	c.Links = true
	i := &storetest.Instance[*sql.Tx]{
		Store:  store,
		Linked: sqlstore.New(db, d.Dialect, c),
		Begin: func(ctx context.Context) (*sql.Tx, func(context.Context, bool) error, error) {
			return beginPlain(ctx, db)
		},
		Savepoint: savepoint,
		Ends: map[string]func(context.Context, *sql.Tx) error{
			"Commit":   func(_ context.Context, tx *sql.Tx) error { return tx.Commit() },
			"Rollback": func(_ context.Context, tx *sql.Tx) error { return tx.Rollback() },
		},
		Blocked: Blocked(d.Dialect, outside),
		OutboxSQL: func(ctx context.Context, tx *sql.Tx, topic, key, payload, options string) error {
			_, err := tx.ExecContext(ctx, OutboxAdd(d.Dialect, names), topic, key, payload, options)
			return err
		},
	}
	storetest.SQL[*sql.Tx]{
		Dialect: d.Dialect.String(),
		Table:   func(table string) string { return names.Table(dialect, table) },
		Exec: func(ctx context.Context, tx *sql.Tx, text string) error {
			_, err := tx.ExecContext(ctx, text)
			return err
		},
		Outside: func(ctx context.Context, text string) error {
			_, err := outside.ExecContext(ctx, text)
			return err
		},
		Number: func(ctx context.Context, text string) (n int, err error) {
			err = outside.QueryRowContext(ctx, text).Scan(&n)
			return n, err
		},
	}.Fill(t, i)
	return i
}

func savepoint(ctx context.Context, tx *sql.Tx, fn func(context.Context, *sql.Tx) error) error {
	return sqlstore.Savepoint(ctx, tx, func(ctx context.Context) error { return fn(ctx, tx) })
}

func beginPlain(ctx context.Context, db *sql.DB) (*sql.Tx, func(context.Context, bool) error, error) {
	tx, err := db.BeginTx(ctx, nil)
	return tx, func(_ context.Context, commit bool) error {
		if commit {
			return tx.Commit()
		}
		return tx.Rollback()
	}, err
}
