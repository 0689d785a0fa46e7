package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// committed executes texts in one transaction of db, and commits it.
func committed(ctx context.Context, db *sql.DB, texts ...string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	for _, text := range texts {
		var args []any
		if strings.Contains(text, "$1") {
			args = []any{"app.tenant"}
		}
		if _, err := tx.Exec(text, args...); err != nil {
			return errors.Join(err, tx.Rollback())
		}
	}
	return tx.Commit()
}

const (
	readTenant = "SELECT coalesce(current_setting('app.tenant', true), '')"
	staging    = "CREATE TEMP TABLE IF NOT EXISTS staged (n int) ON COMMIT DELETE ROWS"
)

// Each case runs its transaction twice, and then its query.
var localCases = []struct {
	transaction []string
	query, want string
}{
	{[]string{"SET LOCAL app.tenant = 'a'", "SET LOCAL app.tenant = 'b'"}, readTenant, ""},
	{[]string{"SELECT set_config($1, 'a', true)"}, readTenant, ""},
	{[]string{"SELECT set_tenant('a')"}, readTenant, ""},
	{[]string{"DO $$ BEGIN SET LOCAL app.tenant = 'a'; END $$"}, readTenant, ""},
	{[]string{"SELECT set_config('search_path', current_schema(), true)", "SET LOCAL ROLE pg_monitor", "CALL stage()"}, "SELECT 1", "1"},
	{[]string{"CALL stage()"}, "SELECT count(*) FROM by_call", "0"},
	{[]string{"SELECT set_config('app.kept', 'a', false)"}, "SHOW app.kept", "a"},
	{[]string{"SET LOCAL ROLE pg_monitor", "SET LOCAL TIME ZONE 'Asia/Tehran'"}, "SELECT current_user = session_user AND current_setting('timezone') <> 'Asia/Tehran'", "true"},
	{[]string{"SET LOCAL SCHEMA 'nowhere'", "SET LOCAL transaction_read_only = on"}, "SELECT current_schema() IS NOT NULL AND current_setting('transaction_read_only') = 'off'", "true"},
	{[]string{staging, "INSERT INTO staged VALUES (1)"}, "SELECT count(*) FROM staged", "0"},
	{[]string{"CREATE TEMP TABLE once ON COMMIT DROP AS SELECT 1"}, "SELECT to_regclass('once') IS NULL", "true"},
	{[]string{"CREATE TEMP TABLE gone (n int) ON COMMIT DELETE ROWS", "DROP TABLE gone"}, "SELECT 1", "1"},
	// The deferred trigger sees the tenant, and both rows.
	{[]string{"SET LOCAL app.tenant = 'a'", "INSERT INTO entries VALUES (1)", "INSERT INTO entries VALUES (-1)"}, "SELECT string_agg(DISTINCT seen, ' ') FROM audits", "a0"},
}

func TestDBEndsWhatCommitEnds(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"pgx", "pq"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSQLTest(t, drivers.Named(t, name), sqlFixture{})
			s.outside(`CREATE TABLE entries (amount int); CREATE TABLE audits (seen text);
				DO $$ BEGIN EXECUTE format('GRANT USAGE ON SCHEMA %I TO pg_monitor', current_schema()); END $$;
				CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS
					'BEGIN INSERT INTO audits SELECT current_setting(''app.tenant'') || sum(amount) FROM entries; RETURN NULL; END';
				CREATE FUNCTION set_tenant(t text) RETURNS text LANGUAGE sql AS $$ SELECT set_config('app.tenant', t, true) $$;
				CREATE PROCEDURE stage() LANGUAGE plpgsql SECURITY DEFINER AS
					'BEGIN CREATE TEMP TABLE IF NOT EXISTS by_call (n int) ON COMMIT DELETE ROWS; INSERT INTO by_call VALUES (1); END';
				CREATE CONSTRAINT TRIGGER audit AFTER INSERT ON entries INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION audit()`)
			handle := func(id string, use func(ctx context.Context, db *sql.DB) error) error {
				_, err := s.attempt(s.ctx, id, func(ctx context.Context, tx *sql.Tx) error { return use(ctx, sqlstore.DB(ctx, tx)) })
				return err
			}
			for i, c := range localCases {
				var got string
				err := handle(fmt.Sprint(i), func(ctx context.Context, db *sql.DB) error {
					return errors.Join(committed(ctx, db, c.transaction...), committed(ctx, db, c.transaction...), db.QueryRow(c.query).Scan(&got))
				})
				if err != nil || got != c.want {
					t.Errorf("after %q, %s returned %q and %v; want %q", c.transaction, c.query, got, err, c.want)
				}
			}

			var got string
			err := handle("outer", func(ctx context.Context, db *sql.DB) error {
				_, err := db.Exec("SET LOCAL app.tenant = 'outer'")
				tx, beginErr := db.Begin()
				if beginErr != nil {
					return beginErr
				}
				set, prepareErr := tx.Prepare("SELECT set_config($1, 'inner', true)")
				if prepareErr != nil {
					return prepareErr
				}
				defer set.Close()
				return errors.Join(err, set.QueryRow("app.tenant").Scan(&got), tx.Commit(), db.QueryRow(readTenant).Scan(&got))
			})
			if err != nil || got != "outer" {
				t.Errorf("the handler's own tenant is %q after Commit: %v", got, err)
			}

			const computed = "SELECT set_config('app.' || 'tenant', 'a', true)"
			if err := handle("last", func(ctx context.Context, db *sql.DB) error { return committed(ctx, db, computed) }); err != nil {
				t.Errorf("a computed name in the handler's last transaction: %v", err)
			}
			err = handle("leak", func(ctx context.Context, db *sql.DB) error {
				defer db.Exec(addOne) //nolint:errcheck // the handler hides it
				return committed(ctx, db, computed)
			})
			if !strings.Contains(fmt.Sprint(err), "computed name") {
				t.Errorf("a statement after a setting that Commit can't end: %v", err)
			}
		})
	}
}

// DB doesn't know the database of a transaction that no store has begun.
func TestDBSetsLocalInYourOwnTransaction(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ set, query, want string }{
		"pgx":   {"SET LOCAL app.tenant = 'a'", readTenant, ""},
		"mysql": {"SET LOCAL div_precision_increment = 7", "SELECT @@div_precision_increment", "7"}, // LOCAL means SESSION
		"MySQL": {"SET LOCAL div_precision_increment = 7", "SELECT @@div_precision_increment", "7"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSQLTest(t, drivers.Named(t, name), sqlFixture{})
			tx, err := s.direct.Begin()
			if err != nil {
				t.Fatal(err)
			}
			db, got := sqlstore.DB(s.ctx, tx), ""
			if err := errors.Join(committed(s.ctx, db, c.set), db.QueryRow(c.query).Scan(&got), db.Close(), tx.Rollback()); err != nil || got != c.want {
				t.Errorf("got %q and %v, want %q", got, err, c.want)
			}
		})
	}
}
