package doctor

import (
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/schema"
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
		e.judge(flush != 1, "durability", Warning, "set it to 1: a crash of the machine can lose acknowledged messages", "innodb_flush_log_at_trx_commit is %d", flush)
	}
	var binlog bool
	if e.ask("durability", []any{&binlog, &flush}, "SELECT @@log_bin, @@sync_binlog") && binlog {
		// After a crash, the server rolls back prepared transactions that the binary log lacks.
		e.judge(flush != 1, "durability", Warning, "set it to 1: a power cut can lose acknowledged messages", "the binary log is on, and sync_binlog is %d", flush)
		e.skipped("replication", "", "whether a failover to a replica loses acknowledged messages is checked only on PostgreSQL")
	}
	e.engines()
	e.oldestMariaDB()
	e.sizeMariaDB()
}

// engines looks for tables that ignore ROLLBACK.
func (e *examination) engines() {
	var tables, repairs []string
	for _, row := range e.list("engines", `SELECT TABLE_NAME FROM information_schema.TABLES
		WHERE TABLE_SCHEMA = DATABASE() AND ENGINE IN ('MyISAM', 'MRG_MyISAM', 'Aria', 'MEMORY', 'CSV', 'ARCHIVE') ORDER BY 1`) {
		tables = append(tables, row[0])
		repairs = append(repairs, "ALTER TABLE "+schema.Quote(e.Dialect, row[0])+" ENGINE=InnoDB")
	}
	if len(tables) > 0 {
		e.add("engines", Warning, "if handlers change them, run "+strings.Join(repairs, "; "),
			"these tables can't roll back, so a failed message becomes a dead letter, and a message whose process dies changes them again: %s", strings.Join(tables, ", "))
	}
}

// hasRight reports whether the user certainly has a right in the whole database. The
// catalog doesn't list the rights that come from roles.
func (e *examination) hasRight(right string) bool {
	var n int
	err := e.SQL.QueryRowContext(e.ctx, `SELECT COUNT(*) FROM (
			SELECT GRANTEE, PRIVILEGE_TYPE FROM information_schema.USER_PRIVILEGES
			UNION ALL SELECT GRANTEE, PRIVILEGE_TYPE FROM information_schema.SCHEMA_PRIVILEGES WHERE DATABASE() LIKE TABLE_SCHEMA
		) p WHERE PRIVILEGE_TYPE = ? AND REPLACE(GRANTEE, '''', '') = CURRENT_USER()`, right).Scan(&n)
	return err == nil && n > 0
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
		mend := fmt.Sprintf("its locks may block messages, and InnoDB can't purge rows that were deleted since it began. "+
			"Unless it is a backup or a report that you need, end it: KILL %d", all[0].Connection)
		e.judge(all[0].Open > oldTransaction, "transactions", Warning, mend, "the oldest has been open for %v: connection %d", all[0].Open, all[0].Connection)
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
