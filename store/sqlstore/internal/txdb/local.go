package txdb

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// On PostgreSQL, COMMIT ends SET LOCAL and a table with ON COMMIT, but RELEASE doesn't. So
// a transaction of DB notes them, and its Commit ends them.

// A local is a setting or a temporary table that ends with a transaction of DB.
type local struct {
	sqlscan.Local
	before sql.NullString // the setting's value
}

var errLeakedSetting = errors.New("sqlstore: an earlier transaction on sqlstore.DB called set_config with a computed name, and Commit could not end that setting: " +
	"give set_config the name as a literal or as a parameter of type string")

// noteLocals is called before each statement of the user's.
func (c *txConn) noteLocals(ctx context.Context, query string, args []any) error {
	if c.db.leak != nil && c.db.leak.Err() == nil {
		c.db.leakRefused.Store(true)
		return errLeakedSetting
	}
	if c.begun == nil || c.db.dialect == schema.MariaDB || c.db.dialect == schema.SQLite {
		return nil
	}
	err := c.addLocals(ctx, sqlscan.Locals(query, args))
	// In the user's own transaction, the database may be another one. If it is PostgreSQL,
	// the statement fails next.
	if err != nil && c.db.dialect == schema.PostgreSQL {
		return fmt.Errorf("sqlstore: DB can't read which settings the statement changes: %w", err)
	}
	return nil
}

func (c *txConn) addLocals(ctx context.Context, found []sqlscan.Local) (err error) {
	for _, f := range found {
		if slices.ContainsFunc(c.locals, func(known local) bool { return known.Local == f }) {
			continue
		}
		l, source := local{Local: f}, sql.NullString{}
		switch {
		case l.Setting != "":
			err = c.db.tx.QueryRowContext(ctx, "SELECT pg_catalog.current_setting($1, true)", l.Setting).Scan(&l.before)
		case l.Function != "":
			err = c.db.tx.QueryRowContext(ctx, functionSource, l.Function).Scan(&source)
		}
		if err != nil {
			return err
		}
		c.locals = append(c.locals, l)
		if err := c.addLocals(ctx, sqlscan.Locals(source.String, nil)); err != nil {
			return err
		}
	}
	return nil
}

// functionSource joins the sources of all functions of a name. Those of PostgreSQL itself
// have an OID below 16384.
const functionSource = "SELECT pg_catalog.string_agg(prosrc, E'\\n;') FROM pg_catalog.pg_proc WHERE proname = $1 AND oid >= 16384"

// endLocals does the part of COMMIT that RELEASE leaves out.
func (c *txConn) endLocals(ctx context.Context) error {
	c.locals = slices.DeleteFunc(c.locals, func(l local) bool { return l.Function != "" })
	if len(c.locals) == 0 {
		return nil
	}
	c.db.wire.Lock()
	defer c.db.wire.Unlock()
	err := fireDeferredTriggers(ctx, c.db.tx)
	for _, l := range slices.Backward(c.locals) { // a role may be needed for what was set after it
		switch {
		case err != nil:
		case l.Setting != "":
			_, err = c.db.tx.ExecContext(ctx, "SELECT pg_catalog.set_config($1, $2, true)", l.Setting, l.before)
		case l.Table != "":
			err = l.endTable(ctx, c.db.tx)
		default:
			c.db.leak = c.db.ctx //nolint:fatcontext // it is kept, not nested
		}
	}
	return err
}

// endTable leaves a table alone if it is gone, or belongs to a SECURITY DEFINER function.
func (l local) endTable(ctx context.Context, tx *sql.Tx) error {
	var ours bool
	err := tx.QueryRowContext(ctx, query.Clauses(
		"SELECT count(*) > 0",
		"FROM pg_catalog.pg_class",
		"WHERE oid = pg_catalog.to_regclass($1) AND pg_catalog.pg_has_role(relowner, 'USAGE')",
	), l.Table).Scan(&ours)
	switch {
	case err != nil || !ours:
	case l.Drop:
		_, err = tx.ExecContext(ctx, "DROP TABLE "+l.Table+" CASCADE")
	default:
		_, err = tx.ExecContext(ctx, "DELETE FROM "+l.Table)
	}
	return err
}

// fireDeferredTriggers runs deferred triggers while they still have the transaction's
// settings. Without its tenant, a trigger that checks a balance would see no rows, and pass.
func fireDeferredTriggers(ctx context.Context, tx *sql.Tx) error {
	var names sql.NullString
	err := tx.QueryRowContext(ctx, query.Clauses(
		"SELECT pg_catalog.string_agg(DISTINCT pg_catalog.format('%s.%I', connamespace::pg_catalog.regnamespace, conname), ', ')",
		"FROM pg_catalog.pg_constraint",
		"WHERE contype = 't' AND condeferred AND pg_catalog.has_schema_privilege(connamespace, 'USAGE')",
	)).Scan(&names)
	for _, mode := range []string{" IMMEDIATE", " DEFERRED"} {
		if err == nil && names.Valid {
			_, err = tx.ExecContext(ctx, "SET CONSTRAINTS "+names.String+mode)
		}
	}
	return err
}
