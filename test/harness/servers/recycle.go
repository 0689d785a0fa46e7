package servers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"
)

// A database was created for a test.
type database struct {
	kind Kind
	url  string
	drop func(context.Context) error
}

// idle has empty databases of PostgreSQL, also behind PgBouncer, that tests have
// returned. To create and drop one for each test took most of the tests' time.
var idle = struct {
	sync.Mutex
	of map[Kind][]database
}{of: map[Kind][]database{}}

// recycled returns a lend whose databases are emptied and lent again.
func recycled(kind Kind) lend {
	return func(ctx context.Context, admin string) (string, func(context.Context) error, error) {
		idle.Lock()
		if all := idle.of[kind]; len(all) > 0 {
			d := all[len(all)-1]
			idle.of[kind] = all[:len(all)-1]
			idle.Unlock()
			return d.url, d.recycle, nil
		}
		idle.Unlock()
		url, drop, err := fresh(createPostgreSQL)(ctx, admin)
		return url, database{kind, url, drop}.recycle, err
	}
}

// recycle empties a database for another test. If something may be left in it, it drops it.
func (d database) recycle(ctx context.Context) error {
	clean, err := d.empty(ctx)
	if err != nil || !clean {
		return errors.Join(err, d.drop(ctx))
	}
	idle.Lock()
	defer idle.Unlock()
	idle.of[d.kind] = append(idle.of[d.kind], d)
	return nil
}

// empty ends all sessions and drops all schemas. It reports whether the database is
// then as new.
func (d database) empty(ctx context.Context) (clean bool, err error) {
	c, err := pgx.ParseConfig(d.url)
	if err != nil {
		return false, errors.New("the URL of a test's database can't be parsed")
	}
	c.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol // works behind a pooler in transaction mode too
	conn, err := pgx.ConnectConfig(ctx, c)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, conn.Close(ctx)) }()
	err = conn.QueryRow(ctx, `SELECT
  NOT EXISTS (SELECT FROM pg_db_role_setting WHERE setdatabase = (SELECT oid FROM pg_database WHERE datname = current_database()))
  AND NOT EXISTS (SELECT FROM pg_extension WHERE extname <> 'plpgsql')
  AND NOT EXISTS (SELECT FROM pg_largeobject_metadata)
  AND NOT EXISTS (SELECT FROM pg_event_trigger)
  AND NOT EXISTS (SELECT FROM pg_publication)
  AND NOT EXISTS (SELECT FROM pg_default_acl)
  AND NOT EXISTS (SELECT FROM pg_collation WHERE oid >= 16384 AND collnamespace = 'pg_catalog'::regnamespace)
  AND (SELECT datacl IS NULL FROM pg_database WHERE datname = current_database())`).Scan(&clean)
	if err != nil || !clean {
		return false, err
	}
	_, err = conn.Exec(ctx, `DO $$
DECLARE s text;
BEGIN
  -- Waits for their end: a pooler must not hand one of them on.
  FOR i IN 1..1000 LOOP
    PERFORM pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid();
    EXIT WHEN NOT FOUND;
    PERFORM pg_sleep(0.005), pg_stat_clear_snapshot();
  END LOOP;
  FOR s IN SELECT nspname FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname <> 'information_schema' LOOP
    EXECUTE format('DROP SCHEMA %I CASCADE', s);
  END LOOP;
  CREATE SCHEMA public;
END $$`)
	return err == nil, err
}

// dropIdle drops the idle databases. A server that this package did not start would
// keep them. Each DROP DATABASE waits for a checkpoint and for the sessions of all other test
// packages, so they wait together.
func dropIdle(ctx context.Context) error {
	idle.Lock()
	defer idle.Unlock()
	all := slices.Concat(slices.Collect(maps.Values(idle.of))...)
	clear(idle.of)
	errs := make([]error, len(all))
	var wait sync.WaitGroup
	for i, d := range all {
		wait.Go(func() { errs[i] = d.drop(ctx) })
	}
	wait.Wait()
	err := errors.Join(errs...)
	if err != nil && ctx.Err() != nil { // that says nothing about this package's tests
		fmt.Fprintln(os.Stderr, "PostgreSQL is busy, so empty databases named yekbar_… may be left in it:", err)
		return nil
	}
	return err
}
