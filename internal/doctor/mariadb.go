package doctor

import (
	"strings"

	"github.com/yekbar-go/yekbar/internal/dbadmin"
	"github.com/yekbar-go/yekbar/internal/sqlerror"
)

func (e *examination) mariadb() {
	e.galera() // first: a node that is cut off may answer nothing else
	var version string
	if !e.ask("server", []any{&version}, "SELECT VERSION()") {
		return
	}
	product := "MySQL"
	if strings.Contains(version, "MariaDB") {
		product = "MariaDB"
	}
	e.ok("server", "%s %s", product, version)

	var isolation string
	// Before version 11.1, MariaDB has only the second name.
	if e.ask("isolation", []any{new(string), &isolation}, "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('transaction_isolation', 'tx_isolation')") {
		e.judge(isolation == "READ-UNCOMMITTED", "isolation", Warning, "set it to READ-COMMITTED or REPEATABLE-READ",
			"the default is %s; Yekbar sets the level of its own transactions", isolation)
	}
	var flush int
	if e.ask("durability", []any{&flush}, "SELECT @@innodb_flush_log_at_trx_commit") {
		e.judge(flush != 1, "durability", Warning, "set it to 1: a crash can lose acknowledged messages", "innodb_flush_log_at_trx_commit is %d", flush)
	}
	e.oldestMariaDB()
	e.sizeMariaDB()
}

func (e *examination) oldestMariaDB() {
	all, err := dbadmin.Transactions(e.ctx, e.SQL)
	switch {
	case sqlerror.StateOrNumber(err) == "1227": // ER_SPECIFIC_ACCESS_DENIED_ERROR
		e.add("transactions", Warning, "GRANT PROCESS to this user, or run yekbar doctor as another user", "can't check this: %v", err)
	case err != nil:
		e.add("transactions", Warning, "look for old transactions in SHOW ENGINE INNODB STATUS", "can't check this: %v", err)
	case len(all) == 0:
		e.ok("transactions", "no other transaction is open")
	default:
		e.judge(all[0].Open > oldTransaction, "transactions", Warning, "end it with KILL: its locks may block messages, and InnoDB can't purge rows that were deleted since it began",
			"the oldest has been open for %v: connection %d", all[0].Open, all[0].Connection)
	}
}

func (e *examination) sizeMariaDB() {
	var size, free, rows int64
	// LEFT instead of LIKE: the prefix contains _, which LIKE treats as a pattern.
	// If tables share a file, each reports all its free space, and OPTIMIZE TABLE returns none.
	prefix := strings.TrimSuffix(e.Names.Bare(e.Dialect, "x"), "x")
	if !e.ask("size", []any{&size, &free, &rows}, `SELECT
			CAST(COALESCE(SUM(DATA_LENGTH + INDEX_LENGTH), 0) AS SIGNED),
			CAST(COALESCE(SUM(DATA_FREE), 0) * @@innodb_file_per_table AS SIGNED),
			CAST(COALESCE(SUM(TABLE_ROWS), 0) AS SIGNED)
		FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND LEFT(TABLE_NAME, ?) = ?`, len(prefix), prefix) {
		return
	}
	e.judge(free > 1<<30 && free > size, "size", Warning, "run OPTIMIZE TABLE at a quiet time to return the free space", "%s in about %d rows; %s of free space", bytesText(size), rows, bytesText(free))
}
