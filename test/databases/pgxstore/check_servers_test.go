package pgxstore_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// These servers are imitated: functions in the schema public hide those of a real PostgreSQL.
func TestImitatedServersAreRefusedByName(t *testing.T) {
	t.Parallel()
	ctx, url := t.Context(), servers.PostgreSQL(t)+"&search_path=public,pg_catalog"
	pool, err := pgxstore.Open(ctx, url)
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	db := drivers.Named(t, "pgx").Open(t, url, true)
	define := func(function, body string) {
		t.Helper()
		if _, err := pool.Exec(ctx, "CREATE OR REPLACE FUNCTION public."+function+" LANGUAGE plpgsql AS $$BEGIN "+body+"; END$$", pgx.QueryExecModeSimpleProtocol); err != nil {
			t.Fatal(err)
		}
	}
	stores := []any{pgxstore.New(pool, pgxstore.Config{}), sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{})}

	const lock, missing = "pg_try_advisory_xact_lock_shared(bigint) RETURNS boolean", "RAISE feature_not_supported"
	define("version() RETURNS text", "RETURN 'PostgreSQL 16'")
	define(lock, "RETURN true")
	if _, _, err := whole.SQLOf(stores[0]).SchemaVersion(ctx); err != nil {
		t.Errorf("a PostgreSQL that hides its platform: %v", err)
	}
	define(lock, missing)
	define("pg_backend_pid() RETURNS integer", missing)
	for version, want := range map[string]string{
		"PostgreSQL 12.22 on x86_64-pc-linux-gnu, compiled by gcc":                      "PostgreSQL 12.22 is too old",
		"PostgreSQL 9.6.24 on x86_64-pc-linux-gnu, compiled by gcc":                     "PostgreSQL 9.6.24 is too old",
		"CockroachDB CCL v24.1.0 (x86_64-pc-linux-gnu, built 2024/05/15, go1.22.2)":     "CockroachDB is not supported",
		"PostgreSQL 15.12-YB-2025.1.0.0-b0 on x86_64-pc-linux-gnu":                      "YugabyteDB is not supported",
		"PostgreSQL 8.0.2 on i686-pc-linux-gnu, compiled by GCC gcc, Redshift 1.0.7746": "Redshift is not supported",
		"PostgreSQL 16":   "Aurora DSQL",
		"PostgreSQL 14.1": "PGAdapter",
	} {
		define("version() RETURNS text", "RETURN '"+version+"'")
		for _, s := range stores {
			migrator := whole.SQLOf(s)
			for what, err := range map[string]error{"Check": whole.Backend(s).Check(ctx), "Migrate": migrator.Migrate(ctx), "MigrateTo": migrator.MigrateTo(ctx, 2)} {
				if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), want) {
					t.Errorf("%T: %s returned %v, want ErrEnvironment with %q", s, what, err, want)
				}
			}
		}
	}
	var migrated bool
	if err := pool.QueryRow(ctx, "SELECT to_regnamespace('yekbar') IS NOT NULL").Scan(&migrated); err != nil || migrated {
		t.Errorf("a server that was refused has Yekbar's schema: %v; error: %v", migrated, err)
	}
}
