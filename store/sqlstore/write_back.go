package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/sqlconn"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/drivercall"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/inspect"
)

// A handler that writes to a table which it reads needs a higher isolation level, or a lock. The package
// writeback decides that. The guard shows it the handler's statements, and the store does what it asks for.

// handlerOptions returns the options of a transaction in which a handler runs.
func (s *backend) handlerOptions(ctx context.Context) beginOptions {
	writeBack := sqlscan.WatchWriteBack(ctx, s.dialect, s.cfg.Isolation != sql.LevelDefault)
	return beginOptions{forHandler: true, writeBack: writeBack}
}

// inHandlerTx is inTx for the options of handlerOptions.
func (s *backend) inHandlerTx(ctx context.Context, o beginOptions, fn func(*transaction) (commit bool, err error)) error {
	err := s.inTx(ctx, o, fn)
	if err != nil {
		o.writeBack.Failed(sqlerror.StateOrNumber(err))
	}
	return err
}

// chosenLevel returns the level that the user has set, or sql.LevelDefault.
func (t *transaction) chosenLevel() sql.IsolationLevel {
	return cmp.Or(t.writeBack.Chosen(), t.store.cfg.Isolation)
}

// chooseLevel sets the isolation level of a handler's transaction. c is guarded, or has no connInfo.
func (t *transaction) chooseLevel(c *guardConn) error {
	if !t.forHandler || t.store.dialect == SQLite {
		return nil
	}
	t.isolation = t.chosenLevel()
	if t.isolation != sql.LevelDefault {
		return nil
	}

	// A server's REPEATABLE READ is lowered, because a count after a lock would be out of date there.
	// But programs rely on its SERIALIZABLE.
	server, err := t.serverLevel(c)
	if err != nil {
		return fmt.Errorf("read the server's isolation level: %w", err)
	}
	t.isolation = max(t.writeBack.Raised(), sql.LevelReadCommitted)
	if strings.EqualFold(server, "serializable") {
		t.isolation = sql.LevelSerializable
	}
	return nil
}

// serverLevel returns the connection's default isolation level. A guarded connection is asked once.
// A plain connection can't remember the answer, so one of them answers for all.
func (t *transaction) serverLevel(c *guardConn) (string, error) {
	s := t.store
	if c.info.known && s.dialect == MariaDB {
		return c.info.mariaDB.isolation, nil
	}
	if c.info.serverLevel != "" {
		return c.info.serverLevel, nil
	}
	if level := s.plainLevel.Load(); level != nil {
		return *level, nil
	}

	query := sqlscan.ServerLevel
	if s.dialect == MariaDB {
		query = "SHOW VARIABLES WHERE Variable_name IN ('transaction_isolation', 'tx_isolation')"
	}
	row, err := c.row(t.ctx, query)
	if err != nil {
		return "", err
	}

	level := text(row[len(row)-1])
	c.info.serverLevel = level
	if !c.info.known {
		s.plainLevel.Store(&level)
	}
	return level, nil
}

// useCatalog lets the guard look behind the names in the handler's statements. Vitess has no triggers
// or functions, and would send the catalog's query to another shard.
func (t *transaction) useCatalog(consumer string) error {
	if t.guard == nil || t.info.mariaDB.flavor.vitess != nil {
		return nil
	}

	// The guard calls AskCatalog while it has the connection, and so must this call.
	return sqlconn.WithDriver(t.conn, func(any) error {
		return t.writeBack.UseCatalog(t.ctx, &t.store.catalogs, consumer, t)
	})
}

// AskCatalog implements sqlscan.Asker.
func (t *transaction) AskCatalog(ctx context.Context, query string) ([][]string, error) {
	rows, err := t.guard.conn.AskCatalog(ctx, query)
	if err != nil {
		t.guard.noteFailure(query, err)
		return nil, fmt.Errorf("sqlstore: %s: %w", sqlscan.ReadingCatalog, t.explain(err, t.guard.failure.class))
	}
	return rows, nil
}

// admitToRun is admit for a text that is executed now. It also refuses a text that needs another
// isolation level. If canChange is set, it may return another text to send.
func (g *txGuard) admitToRun(query string, canChange bool) (inspect.Result, string, error) {
	inspected, err := g.admit(query)

	// database/sql sends a text twice if the driver wants it prepared. Counted twice, one
	// SELECT … FOR UPDATE would look like a read after a lock.
	counted := g.skipped == query
	g.skipped = ""
	switch {
	case err != nil, counted:
	case canChange:
		query, err = g.writeBack.AdmitQuery(query)
	default:
		err = g.writeBack.Admit(query)
	}
	return inspected, query, err
}

// queryInstead sends a query that has got a locking clause. The handler's own prepared statement is
// never changed, because database/sql may keep it for the pool.
func (c *guardConn) queryInstead(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	rows, err := drivercall.Query(ctx, c.raw, query, args)
	if err != driver.ErrSkip { //nolint:errorlint // database/sql compares it by identity, too
		return rows, err
	}

	prepared, err := c.prepare(ctx, query)
	if err != nil {
		return nil, err
	}
	closePrepared := func() { _ = prepared.Close() } // fails only if the connection is lost

	rows, err = drivercall.QueryStmt(ctx, prepared, args)
	if err != nil {
		closePrepared()
		return nil, err
	}
	return &guardRows{Rows: rows, afterClose: []func(){closePrepared}}, nil
}
