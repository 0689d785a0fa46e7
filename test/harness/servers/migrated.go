package servers

import (
	"context"
	"errors"
	"fmt"
	"testing"
)

// Migrated returns the URL of a database in the shared PostgreSQL, PgBouncer, MariaDB or MySQL.
// It has Yekbar's tables under their default names, as they are right after a migration.
//
// A migration takes longer than most tests, so the database is reset after the test and lent
// again. migrate is called only for a new database, and must do the same in all tests of a
// package. A test may change the tables: the next test doesn't see that.
//
// A test that counts pages or looks at query plans needs an empty database instead, because
// the rows of earlier tests still take up space.
func Migrated(t testing.TB, kind Kind, migrate func(ctx context.Context, url string) error) string {
	t.Helper()
	return borrow(t, kind, migrated(shelf{kind: kind, migrated: true}, migrate))
}

// Migrated is like the function [Migrated], for a server that a test has started.
func (s *Server) Migrated(t testing.TB, migrate func(ctx context.Context, url string) error) string {
	t.Helper()
	return borrowFrom(t, s.URL(), s.kind, migrated(shelf{kind: s.kind, migrated: true, own: s}, migrate))
}

// migrated returns a lend for the databases of a shelf, which migrate prepares.
func migrated(from shelf, migrate func(ctx context.Context, url string) error) lend {
	create, remember := createMariaDB, rememberMariaDB
	if from.kind == KindPostgreSQL || from.kind == KindPgBouncer {
		create, remember = createPostgreSQL, rememberPostgreSQL
	}

	return func(ctx context.Context, admin string) (string, func(context.Context) error, error) {
		if d, ok := takeIdle(from); ok {
			return d.url, d.recycle, nil
		}

		url, drop, err := fresh(create)(ctx, admin)
		if err != nil {
			return "", nil, err
		}
		if err := migrate(ctx, url); err != nil {
			return "", nil, errors.Join(fmt.Errorf("migrate it: %w", err), drop(ctx))
		}
		reset, err := remember(ctx, url)
		if err != nil {
			return "", nil, errors.Join(fmt.Errorf("read its tables: %w", err), drop(ctx))
		}
		return url, database{shelf: from, url: url, reset: reset, drop: drop}.recycle, nil
	}
}
