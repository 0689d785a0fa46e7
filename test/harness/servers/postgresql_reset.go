package servers

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// emptyPostgreSQL returns a function that leaves nothing in a database.
func emptyPostgreSQL(url string) resetFunc {
	return func(ctx context.Context) (bool, error) {
		conn, err := connectForReset(ctx, url)
		if err != nil {
			return false, err
		}
		defer conn.Close(ctx)
		return dropSchemas(ctx, conn, "")
	}
}

// rememberPostgreSQL reads a migrated database, and returns a function that brings this state
// back. That function gives up if a test has changed the definition of Yekbar's tables.
func rememberPostgreSQL(ctx context.Context, url string) (resetFunc, error) {
	conn, err := connectForReset(ctx, url)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)

	var migratedCatalog string
	if err := conn.QueryRow(ctx, hashCatalog).Scan(&migratedCatalog); err != nil {
		return nil, err
	}
	restoreRows, err := scriptRows(ctx, conn)
	if err != nil {
		return nil, err
	}

	return func(ctx context.Context) (bool, error) {
		conn, err := connectForReset(ctx, url)
		if err != nil {
			return false, err
		}
		defer conn.Close(ctx)

		if clean, err := dropSchemas(ctx, conn, "yekbar"); err != nil || !clean {
			return false, err
		}
		var catalog string
		if err := conn.QueryRow(ctx, hashCatalog).Scan(&catalog); err != nil || catalog != migratedCatalog {
			return false, err
		}
		_, err = conn.Exec(ctx, restoreRows)
		return err == nil, err
	}, nil
}

// hashCatalog returns another result after DDL, GRANT or ANALYZE. Each of them deletes a row
// of the catalog, or writes one with a new xmin. The objects of users begin at the OID 16384.
const hashCatalog = `SELECT coalesce(md5(string_agg(xmin::text, ',' ORDER BY xmin::text)), '') FROM (
  SELECT xmin FROM pg_namespace WHERE nspname = 'yekbar'
  UNION ALL SELECT xmin FROM pg_class WHERE oid >= 16384
  UNION ALL SELECT xmin FROM pg_type WHERE oid >= 16384
  UNION ALL SELECT xmin FROM pg_attribute WHERE attrelid >= 16384
  UNION ALL SELECT xmin FROM pg_index WHERE indexrelid >= 16384
  UNION ALL SELECT xmin FROM pg_constraint WHERE oid >= 16384
  UNION ALL SELECT xmin FROM pg_proc WHERE oid >= 16384
  UNION ALL SELECT xmin FROM pg_rewrite WHERE oid >= 16384
  UNION ALL SELECT xmin FROM pg_statistic WHERE starelid >= 16384
  UNION ALL SELECT xmin FROM pg_sequence
  UNION ALL SELECT xmin FROM pg_trigger
  UNION ALL SELECT xmin FROM pg_policy) AS catalog`

// scriptRows returns statements that bring back the present rows of Yekbar's tables, and
// restart their sequences. For tables this small, DELETE is quicker than TRUNCATE.
func scriptRows(ctx context.Context, conn *pgx.Conn) (string, error) {
	var tables []string
	err := conn.QueryRow(ctx, `SELECT array_agg(format('yekbar.%I', tablename)) FROM pg_tables WHERE schemaname = 'yekbar'`).Scan(&tables)
	if err != nil {
		return "", err
	}

	script := "SELECT setval(seqrelid, seqstart, false) FROM pg_sequence;"
	for _, table := range tables {
		var rows *string
		if err := conn.QueryRow(ctx, "SELECT quote_literal(json_agg(t)) FROM "+table+" t").Scan(&rows); err != nil {
			return "", err
		}
		script += "DELETE FROM " + table + ";"
		if rows != nil {
			script += fmt.Sprintf("INSERT INTO %s SELECT * FROM json_populate_recordset(NULL::%[1]s, %s);", table, *rows)
		}
	}

	// The IDs of outgoing messages derive from this ID, and tests share their brokers.
	return script + "UPDATE yekbar.installation SET id = gen_random_uuid()::text", nil
}

func connectForReset(ctx context.Context, url string) (*pgx.Conn, error) {
	c, err := pgx.ParseConfig(url)
	if err != nil {
		return nil, errors.New("the URL of a test's database can't be parsed")
	}
	c.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol // works behind a pooler in transaction mode too
	return pgx.ConnectConfig(ctx, c)
}

// dropSchemas ends all other sessions, and drops all schemas but the one named keep. It
// returns false if the database has settings or objects that belong to no schema.
func dropSchemas(ctx context.Context, conn *pgx.Conn, keep string) (clean bool, err error) {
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
  FOR s IN SELECT nspname FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname NOT IN ('information_schema', '`+keep+`') LOOP
    EXECUTE format('DROP SCHEMA %I CASCADE', s);
  END LOOP;
  CREATE SCHEMA public;
END $$`)
	return err == nil, err
}
