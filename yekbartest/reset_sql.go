package yekbartest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/internal/records/initialrows"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
)

// notEmptied has the tables with the rows of migrations, the list of running relays, and the
// audit log, which keeps one entry.
var notEmptied = []string{
	schema.SchemaVersion, schema.Installation, schema.OutboxLanes, schema.OutboxLocks, schema.OutboxRelays, schema.AuditLog,
}

// A sqlReset resets the tables in an SQL database.
type sqlReset struct {
	db      *sql.DB
	dialect schema.Dialect
	names   schema.Names
	state   initialrows.State
}

func resetSQL(ctx context.Context, backend storage.Backend, by yekbar.Actor) error {
	var r sqlReset
	r.db, r.dialect, r.names = storage.SQLOf(backend).Database()
	if r.db == nil {
		return errors.New("the store has no pool")
	}

	var lastConflict error
	for {
		err := r.complete(ctx, storage.MigratorOf(backend))
		if err == nil {
			err = r.empty(ctx, by)
		}

		switch {
		case err != nil && ctx.Err() != nil:
			return fmt.Errorf("the tables or the pool stayed in use for %v; end the test's open transactions first: %w", resetTimeout, errors.Join(lastConflict, err))
		case !isLockConflict(err):
			return err
		}
		lastConflict = err
		wait.For(ctx, 10*time.Millisecond)
	}
}

// complete adds missing tables and initial rows. It migrates older tables.
func (r *sqlReset) complete(ctx context.Context, migrator storage.Migrator) (err error) {
	if r.state, err = initialrows.Inspect(ctx, r.db, r.dialect, r.names); err != nil {
		return err
	}
	for _, statement := range r.state.RefillAll() {
		if _, err := r.db.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("put back what migrations made: %w", err)
		}
	}

	if r.state.Version >= schema.Version {
		return nil
	}
	return migrator.Migrate(ctx)
}

// empty deletes the rows in one transaction. For a test's few rows, DELETE is quicker than
// TRUNCATE. It also lets positions count on, which running relays rely on.
func (r *sqlReset) empty(ctx context.Context, by yekbar.Actor) error {
	var options sql.TxOptions
	switch r.dialect {
	case schema.PostgreSQL:
		options.Isolation = sql.LevelReadCommitted
	case schema.MariaDB:
		options.Isolation = sql.LevelRepeatableRead // DELETE then also keeps new rows out
	}
	tx, err := r.db.BeginTx(ctx, &options)
	if err != nil {
		return err
	}
	defer tx.Rollback() //nolint:errcheck // it does nothing after COMMIT

	for _, statement := range r.statements() {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("empty the tables: %w", err)
		}
	}
	if err := r.replaceAuditLog(ctx, tx, by); err != nil {
		return fmt.Errorf("empty the audit log: %w", err)
	}
	return tx.Commit()
}

func (r *sqlReset) statements() (all []string) {
	// The claims come first, as in a handler's transaction.
	var emptied []string
	for _, table := range tables.All() {
		if r.state.Has(table.Name) && !slices.Contains(notEmptied, table.Name) {
			emptied = append(emptied, r.table(table.Name))
		}
	}

	// Without the lock, a handler could commit between two DELETEs, and half of its rows would
	// stay. With the short wait, this transaction gives way in a deadlock, and not the handler's.
	if r.dialect == schema.PostgreSQL {
		locked := slices.Concat(emptied, []string{r.table(schema.AuditLog)})
		all = append(all, "SET LOCAL lock_timeout = '500ms'", "LOCK TABLE "+strings.Join(locked, ", ")+" IN EXCLUSIVE MODE")
	}

	for _, table := range emptied {
		all = append(all, "DELETE FROM "+table)
	}
	resumeRelays := "UPDATE " + r.table(schema.OutboxLanes) + " SET owner = NULL, leased_until = NULL WHERE owner = '" + recovery.NoRelay + "'"
	return append(all, resumeRelays, r.state.NewInstallation())
}

// replaceAuditLog adds the new entry first. Otherwise SQLite would give it an ID that was in use.
func (r *sqlReset) replaceAuditLog(ctx context.Context, tx *sql.Tx, by yekbar.Actor) error {
	log := r.table(schema.AuditLog)
	insert := sqltext.Number(r.dialect, "INSERT INTO "+log+" (actor, reason, action, consumer_name, message_id) VALUES (?, ?, ?, '', '')")
	if _, err := tx.ExecContext(ctx, insert, by.Name, sqlvalue.EncodeText(by.Reason), audit.Reset); err != nil {
		return err
	}

	var id int64
	if err := tx.QueryRowContext(ctx, "SELECT MAX(id) FROM "+log+" WHERE action = '"+audit.Reset+"'").Scan(&id); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, fmt.Sprintf("DELETE FROM %s WHERE id <> %d", log, id))
	return err
}

func (r *sqlReset) table(name string) string { return r.names.Table(r.dialect, name) }

// isLockConflict reports whether a statement has lost a deadlock, or waited too long for a lock.
func isLockConflict(err error) bool {
	if code, ok := sqlerror.Code(err); ok {
		return code&0xff == 5 // SQLITE_BUSY
	}
	return slices.Contains([]string{"40P01", "55P03", "1020", "1205", "1213"}, sqlerror.StateOrNumber(err))
}
