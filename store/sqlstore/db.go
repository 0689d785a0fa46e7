package sqlstore

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/txdb"
)

// DB returns a *sql.DB whose statements all run in tx. Give it to an ORM, or to code of
// yours that takes a *sql.DB. For GORM, use the module gormyekbar instead. The *sql.DB is
// closed when ctx or the handler's transaction ends. Statements without a context of their
// own get ctx.
//
// Begin sets a savepoint, Commit releases it, and Rollback returns to it. Nothing is
// committed before tx is. It differs from a pool in these ways:
//
//   - Statements run one at a time, and a query's rows are read into memory at once.
//   - From Begin to Commit or Rollback, other users of the *sql.DB wait. Code that uses
//     the *sql.DB beside its own transaction waits for itself, until ctx ends.
//   - If such a transaction is left open, or its context ends first, the attempt fails.
//   - A failed statement fails the attempt, unless a Rollback undoes it.
//   - BeginTx refuses an isolation level above Config.Isolation, and ignores ReadOnly.
//   - All goroutines share one session, and so its variables.
//   - Its transactions refuse a statement that the pool has prepared. Use tx.StmtContext.
//   - Locks, cursors, NOTIFY and deferred constraints wait for the COMMIT of tx, where equal
//     notifications become one. now() and the snapshot stay those of tx.
//
// On PostgreSQL, Commit ends SET LOCAL, set_config(…, true) and tables with ON COMMIT. Before
// it ends one, it runs the triggers that are INITIALLY DEFERRED. It also finds them in DO, and
// in the function of CALL f(…) or of SELECT f(…) without FROM. These stay until tx ends:
//
//   - Settings and tables made outside of Begin and Commit. Use that for one tenant in the
//     whole handler.
//   - Those made by a trigger, by EXECUTE or by a function that is called in another way, and
//     tables made by a SECURITY DEFINER function. Nothing reports them. Set the value in every
//     transaction, or empty the table yourself.
//   - A set_config whose name the server computes. The next statement is then refused.
//
// tx may also be a transaction that you have begun. Then call DB once for it, and close
// the result. Nothing checks that Commit or Rollback was called.
func DB(ctx context.Context, tx *sql.Tx) *sql.DB {
	t := runningTransaction(tx)
	if t == nil {
		return txdb.New(tx, "", sql.LevelReadCommitted).OpenDB(ctx, context.Background())
	}
	return t.share().OpenDB(ctx, t.alive)
}

// share returns the transaction as DB and From use it.
func (t *transaction) share() *txdb.SharedTx {
	isolation := cmp.Or(t.chosenLevel(), sql.LevelReadCommitted) // a raised level may not last until the next message
	if t.store.dialect == SQLite {
		isolation = sql.LevelSerializable
	}
	t.shared.CompareAndSwap(nil, txdb.New(t.tx, t.store.dialect, isolation))
	return t.shared.Load()
}

// checkDB adds to a handler's result the mistakes that concern DB.
func (t *transaction) checkDB(err error) error {
	if err != nil {
		return adviseDB(err)
	}
	if s := t.shared.Load(); s != nil {
		return s.Err()
	}
	return nil
}

// adviseDB explains the panic of an ORM that got a *sql.Tx where it needs a *sql.DB.
func adviseDB(err error) error {
	var p *yekbar.PanicError
	if !errors.As(err, &p) || !errors.As(p, new(runtime.Error)) {
		return err
	}
	_, frames, _ := bytes.Cut(p.Stack, []byte("\npanic("))
	lines := bytes.SplitN(frames, []byte("\n"), 4) // the third names the function that panicked
	switch {
	case len(lines) < 4:
	case bytes.HasPrefix(lines[2], []byte("entgo.io/ent/dialect/sql.")):
		return fmt.Errorf("%w; if you gave ent the *sql.Tx, use entsql.OpenDB(dialect, sqlstore.DB(ctx, tx)) instead", err)
	case bytes.HasPrefix(lines[2], []byte("github.com/uptrace/bun.")):
		return fmt.Errorf("%w; if you made a bun.Tx from the *sql.Tx, use bun.NewDB(sqlstore.DB(ctx, tx), dialect) instead", err)
	}
	return err
}
