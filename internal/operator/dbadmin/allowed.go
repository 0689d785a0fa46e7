package dbadmin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
)

var errDenied = errors.New("permission denied")

// Allowed returns an error for IsDenied if the user lacks one of these rights to one of Yekbar's
// tables: SELECT, INSERT, UPDATE or DELETE. It also fails if the server doesn't answer. A missing
// table is no error.
func (db DB) Allowed(ctx context.Context, table string, rights ...string) error {
	switch db.Dialect {
	case schema.PostgreSQL:
		return db.allowedPostgreSQL(ctx, table, rights)
	case schema.MariaDB:
		return db.allowedMariaDB(ctx, table, rights)
	}
	return nil
}

// allowedPostgreSQL asks the catalog, because the server logs each statement that it refuses.
func (db DB) allowedPostgreSQL(ctx context.Context, table string, rights []string) error {
	var denied bool
	err := db.SQL.QueryRowContext(ctx, `SELECT EXISTS (
		SELECT FROM pg_catalog.pg_class c
		JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
		CROSS JOIN pg_catalog.unnest(pg_catalog.string_to_array($3, ' ')) wanted
		WHERE n.nspname = $1 AND c.relname = $2
			AND NOT (pg_catalog.has_schema_privilege(n.oid, 'USAGE') AND pg_catalog.has_table_privilege(c.oid, wanted)))`,
		db.Names.SchemaName(), table, strings.Join(rights, " ")).Scan(&denied)
	if denied {
		return fmt.Errorf("%w for table %s", errDenied, table)
	}
	return err
}

// allowedMariaDB tries, because the catalog lacks the rights that come from roles. EXPLAIN needs
// the same rights as its statement, and changes nothing.
func (db DB) allowedMariaDB(ctx context.Context, table string, rights []string) error {
	columns, err := tablerepair.Columns(schema.MariaDB)
	if err != nil {
		return err
	}
	name, column := db.Names.Table(db.Dialect, table), schema.Quote(db.Dialect, columns[table][0])
	statements := map[string]string{
		"SELECT": "SELECT * FROM " + name,
		"INSERT": "INSERT INTO " + name + " SELECT * FROM " + name,
		"UPDATE": "UPDATE " + name + " SET " + column + " = " + column,
		"DELETE": "DELETE FROM " + name,
	}
	for _, right := range rights {
		err := EachRow(ctx, db.SQL, "EXPLAIN "+statements[right], func([]string) {})
		if IsDenied(err) || (err != nil && sqlerror.StateOrNumber(err) == "") {
			return err
		}
	}
	return nil
}
