package sqlstore

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/dbserver"
	"github.com/yekbar-go/yekbar/internal/sql/sqlconn"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage/txsetting"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
)

// The server ends a transaction whose client stays silent: see txsetting.IdleLimit. It also ends
// a wait for a lock that outlasts the transaction's deadline: see txsetting.LimitStatementsSQL. Where
// they can, these limits travel with a statement that is sent anyway.
//
//   - PostgreSQL: with BEGIN in the store's own transactions, else with the claim or readXID.
//   - MariaDB and MySQL: with BEGIN. The session gets its old limits back with COMMIT or
//     ROLLBACK on MariaDB, and after them on MySQL and Galera.
//   - Vitess has a limit of its own: see beginVitess.
//   - SQLite has no server. Only the end of the process frees its lock.

func (t *transaction) idleLimit() time.Duration {
	if t.own {
		return txsetting.OwnIdleLimit
	}
	return txsetting.IdleLimit(t.ctx)
}

// idleAfterBegin returns the idle limit that the first statement must set on PostgreSQL. It is 0 if
// BEGIN has set the limits.
func (t *transaction) idleAfterBegin() time.Duration {
	if t.own {
		return 0
	}
	return t.idle
}

// limitOwnPostgreSQL returns a SELECT that sets the limits of one of the store's own transactions.
// Without a deadline, as in a migration, its statements may take any time.
func (t *transaction) limitOwnPostgreSQL() string {
	byDeadline := "'" + millis(txsetting.IdleLimit(t.ctx)) + "'"
	return sqltext.LimitOwnTransaction() + ", " + txsetting.LimitStatementsSQL(byDeadline)
}

// limitsMariaDB returns the assignments for a SET of both limits, and the statement that undoes them.
func (t *transaction) limitsMariaDB() (set, restore string) {
	set = sqltext.LimitIdle(t.idle) +
		", @yekbar_session_lock_wait = @@innodb_lock_wait_timeout" +
		", SESSION innodb_lock_wait_timeout = " + t.lockWaitMariaDB()
	restore = restoreLimits

	// In a transaction these settings would count instead of wait_timeout. Few servers have them
	// set, and the others needn't parse them for each message.
	if t.store.sessions.LimitsIdleTransactions() {
		for _, name := range []string{"idle_transaction_timeout", "idle_write_transaction_timeout", "idle_readonly_transaction_timeout"} {
			set += fmt.Sprintf(", @yekbar_%s = @@%[1]s, SESSION %[1]s = 0", name)
			restore += fmt.Sprintf(", SESSION %s = CAST(COALESCE(@yekbar_%[1]s, @@%[1]s) AS UNSIGNED), @yekbar_%[1]s = NULL", name)
		}
	}
	return set, restore
}

const restoreLimits = sqltext.RestoreIdle +
	", SESSION innodb_lock_wait_timeout = CAST(COALESCE(@yekbar_session_lock_wait, @@innodb_lock_wait_timeout) AS UNSIGNED)" +
	", @yekbar_session_lock_wait = NULL"

// lockWaitMariaDB returns SQL for the seconds that a statement may wait for a row: a little longer
// than the transaction's deadline allows. A shorter limit of the session stays.
func (t *transaction) lockWaitMariaDB() string {
	deadline, ok := t.ctx.Deadline()
	if !ok {
		return "@@innodb_lock_wait_timeout"
	}
	seconds := int64(max(time.Until(deadline), 0).Seconds()) + 2
	return fmt.Sprintf("CAST(LEAST(@@innodb_lock_wait_timeout, %d) AS UNSIGNED)", seconds)
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// A customBeginner is a connection of pgxstore. Its next BeginTx sends the given text.
type customBeginner interface{ BeginWith(text string) }

// limitUnguarded comes before the driver's own BEGIN. It returns a statement that must follow
// BEGIN, or "".
func (t *transaction) limitUnguarded() (after string, err error) {
	if t.guard != nil {
		return "", nil
	}

	// A guard would have done this when it set the connection up.
	if t.store.dialect == SQLite {
		return "", dbserver.SyncSQLite(t.ctx, t.conn)
	}

	if t.store.dialect == MariaDB {
		f, err := t.store.flavorOver(t.ctx, t.conn)
		if err != nil {
			return "", err
		}
		if f.vitess != nil {
			return "", t.limitUnguardedVitess()
		}
	}
	if t.idle == 0 {
		return "", nil
	}

	switch {
	case t.store.dialect == MariaDB:
		var limits string
		limits, t.restore = t.limitsMariaDB()
		_, err = t.conn.ExecContext(t.ctx, "SET "+limits)
	case t.store.dialect == PostgreSQL && t.own:
		err = sqlconn.WithDriver(t.conn, func(driverConn any) error {
			if c, ok := driverConn.(customBeginner); ok {
				c.BeginWith(t.beginPostgreSQL())
			} else {
				after = t.limitOwnPostgreSQL()
			}
			return nil
		})
	}
	return after, err
}

// sendEnd sends COMMIT or ROLLBACK over a guarded connection. A Galera node may have to replay
// a transaction at COMMIT, so there it stays a plain statement.
func (t *transaction) sendEnd(ctx context.Context, text string) error {
	f := t.info.mariaDB.flavor
	alsoRestores := t.restore != "" && f.mariadb && !f.galera
	if !alsoRestores {
		return t.guard.conn.exec(ctx, text)
	}

	// The settings come first in the text, because nothing may fail after COMMIT.
	err := t.guard.conn.exec(ctx, compound([]string{t.restore, text}))
	if err == nil {
		t.restore = ""
	}
	return err
}

// restoreSession gives the session its settings back, unless sendEnd has done so.
func (t *transaction) restoreSession(c driver.Conn) error {
	if t.restore == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), cleanupTimeout)
	defer cancel()
	return asGuarded(c).exec(ctx, t.restore)
}

// outageIfIdle is for the store's own transactions, where no handler is to blame for silence.
func outageIfIdle(err error) error {
	if state, _ := sqlerror.State(err); state == dberr.IdleTooLong {
		return fmt.Errorf("%w: this process or its network stood still: %w", yekbar.ErrUnavailable, err)
	}
	return err
}
