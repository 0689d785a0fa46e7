package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"

	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/drivercall"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/inspect"
)

// A handler that reads a table and writes it back needs a higher isolation level. The consumer
// decides that. The guard shows it the handler's statements, and the store begins at the level that
// the consumer asks for.

func (s *backend) watchWriteBack(ctx context.Context) sqlscan.WriteBack {
	return sqlscan.WatchWriteBack(ctx, s.dialect, s.cfg.Isolation != sql.LevelDefault)
}

// raiseLevel sets the level that prevents lost updates, if the consumer asks for it.
func (t *transaction) raiseLevel(c *guardConn) error {
	if !t.writeBack.Raised() {
		return nil
	}

	// At the REPEATABLE READ of MySQL, an UPDATE overwrites a row that has changed since the snapshot.
	if t.store.dialect == MariaDB {
		t.isolation = sql.LevelSerializable
		return nil
	}

	if c.info.raisedLevel == sql.LevelDefault {
		row, err := c.row(t.ctx, sqlscan.RaisedLevel)
		if err != nil {
			return fmt.Errorf("read the server's isolation level: %w", err)
		}

		c.info.raisedLevel = sql.LevelRepeatableRead
		if text(row[0]) == "serializable" {
			c.info.raisedLevel = sql.LevelSerializable
		}
	}
	t.isolation = c.info.raisedLevel
	return nil
}

// admitToRun is admit for a text that is executed now. It also refuses a text that needs another
// isolation level.
func (g *txGuard) admitToRun(query string) (inspect.Result, error) {
	inspected, err := g.admit(query)

	// database/sql sends a text twice if the driver wants it prepared. Counted twice, one
	// SELECT … FOR UPDATE would look like a read after a lock.
	counted := g.skipped == query
	g.skipped = ""
	if err != nil || counted {
		return inspected, err
	}
	return inspected, g.writeBack.Admit(query)
}

// withWriteLock returns send, or a function that sends the query with FOR UPDATE: see
// sqlscan.WriteBack.WithWriteLock. The handler's own prepared statement is never changed, because
// database/sql may keep it for the pool.
func (g *txGuard) withWriteLock(ctx context.Context, query string, args []driver.NamedValue, send func() (driver.Rows, error)) func() (driver.Rows, error) {
	locking, ok := g.writeBack.WithWriteLock(query)
	if !ok {
		return send
	}

	return func() (driver.Rows, error) {
		rows, err := drivercall.Query(ctx, g.conn.raw, locking, args)
		if err != driver.ErrSkip { //nolint:errorlint // database/sql compares it by identity, too
			return rows, err
		}

		prepared, err := g.conn.prepare(ctx, locking)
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
}
