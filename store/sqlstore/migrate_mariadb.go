package sqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlconn"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage/txsetting"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// MariaDB and MySQL add columns and build indexes while others write to the table. But
// at its start and at its end, such a statement needs the table's metadata lock for
// itself. It waits for each open transaction that has used the table, and meanwhile all
// new statements on that table wait too.

// tableWaitMariaDB bounds that wait. It is the shortest one that MySQL knows.
const tableWaitMariaDB = time.Second

// migrationSessionVitess has two reasons. With another strategy, Vitess would only queue the changes
// of tables. And a shard allows GET_LOCK only to a session that has changed a setting of MySQL.
const migrationSessionVitess = "SET ddl_strategy = 'direct', SESSION innodb_lock_wait_timeout = @@innodb_lock_wait_timeout"

// migrateMariaDB works without a transaction, because MariaDB and MySQL commit
// after each statement that changes a table. After a failure the next try
// repeats the migration, see dberr.AlreadyMigrated.
func (s *backend) migrateMariaDB(ctx context.Context, target targetFunc) (begun bool, err error) {
	return s.withMigrationLockMariaDB(ctx, func(ctx context.Context, conn *sql.Conn) error {
		return s.migrateLockedMariaDB(ctx, conn, target)
	})
}

// withMigrationLockMariaDB calls change in a session that has the lock. begun is false if it
// failed before that.
func (s *backend) withMigrationLockMariaDB(ctx context.Context, change func(context.Context, *sql.Conn) error) (begun bool, err error) {
	ctx = yekbar.Outside(ctx)
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return false, s.connectError(ctx, err)
	}
	defer giveBack(conn)
	undo, err := s.adaptConn(ctx, conn)
	if err != nil {
		return false, err
	}
	defer undo()

	f, err := s.flavorOver(ctx, conn)
	switch {
	case err != nil:
	case f.vitess != nil:
		defer sqlconn.Discard(conn) // it would keep one of the shard's connections
		_, err = conn.ExecContext(ctx, migrationSessionVitess)
	default:
		defer undoOrDiscard(ctx, conn, sqltext.RestoreIdle) // the lock lasts as long as the session
		_, err = conn.ExecContext(ctx, "SET "+sqltext.LimitIdle(txsetting.OwnIdleLimit))
	}
	if err != nil {
		return false, fmt.Errorf("sqlstore: set up the session of the migration: %w", s.explainQuery(ctx, conn, err))
	}
	unlock, err := s.lockMigrationMariaDB(ctx, conn, f)
	if err != nil {
		return false, fmt.Errorf("sqlstore: lock the migration: %w", err)
	}
	defer unlock()
	if err := change(ctx, conn); err != nil {
		// The lock doesn't reach the other nodes of a Galera cluster, so they may be migrating
		// too. Galera then sometimes interrupts a statement, and the next try goes on from there.
		if number, _ := sqlerror.Number(err); f.galera && number == dberr.QueryInterrupted {
			err = dberr.With(yekbar.ErrTransient, err)
		}
		return true, fmt.Errorf("sqlstore: %w", err)
	}
	return true, nil
}

func (s *backend) migrateLockedMariaDB(ctx context.Context, conn *sql.Conn, target targetFunc) error {
	m, err := s.planMigration(ctx, conn, target)
	if err != nil || len(m.statements) == 0 {
		return err
	}
	defer undoOrDiscard(ctx, conn, "SET SESSION lock_wait_timeout = @yekbar_table_wait")
	if _, err := conn.ExecContext(ctx, "SET @yekbar_table_wait = @@lock_wait_timeout"); err != nil {
		return fmt.Errorf("limit the wait for locks: %w", s.explainQuery(ctx, conn, err))
	}

	for i, statement := range m.statements {
		err := whileTableInUse(ctx, tableWaitMariaDB, func(failed int) error {
			limit := wholeSeconds(s.tableWait(statement, tableWaitMariaDB, failed))
			if _, err := conn.ExecContext(ctx, fmt.Sprintf("SET SESSION lock_wait_timeout = %d", limit)); err != nil {
				return fmt.Errorf("limit the wait for locks: %w", s.explainQuery(ctx, conn, err))
			}
			return m.execute(ctx, conn, i)
		})
		if err != nil && !dberr.AlreadyMigrated(err) {
			return err
		}
	}
	return nil
}

// lockMigrationMariaDB waits for other processes that migrate. It takes no lock on Percona
// XtraDB Cluster, which forbids GET_LOCK because the lock would not reach the other nodes.
func (s *backend) lockMigrationMariaDB(ctx context.Context, conn *sql.Conn, f flavor) (unlock func(), err error) {
	if f.galera && !f.mariadb {
		return func() {}, nil
	}
	name := "LEFT(CONCAT('yekbar ', DATABASE()), 64)"
	if f.vitess != nil { // a target has several spellings
		name = "LEFT(CONVERT(" + query.HexText("yekbar "+f.vitess.String()) + " USING utf8mb4), 64)"
	}
	var got sql.NullInt64
	if err := conn.QueryRowContext(ctx, "SELECT GET_LOCK("+name+", 60)").Scan(&got); err != nil {
		return nil, s.explainQuery(ctx, conn, err)
	}
	if got.Int64 != 1 {
		return nil, fmt.Errorf("%w: another process has held the lock for more than 60 s; wait for it, or end it", yekbar.ErrUnavailable)
	}
	return func() { undoOrDiscard(ctx, conn, "SELECT RELEASE_LOCK("+name+")") }, nil // Vitess would send DO over another connection
}

// undoOrDiscard executes a statement that puts a session back as it was. If that fails,
// it closes the connection, and so ends the session.
func undoOrDiscard(ctx context.Context, conn *sql.Conn, undo string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if _, err := conn.ExecContext(ctx, undo); err != nil {
		sqlconn.Discard(conn)
	}
}
