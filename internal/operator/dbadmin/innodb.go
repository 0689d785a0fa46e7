package dbadmin

import (
	"cmp"
	"context"
	"database/sql"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
)

// A Transaction is an open transaction on MariaDB or MySQL.
type Transaction struct {
	ID         string // InnoDB's
	Connection int64
	Open       time.Duration
}

// Transactions returns the open transactions on MariaDB or MySQL, the oldest first. The
// user needs the right PROCESS.
func Transactions(ctx context.Context, db *sql.DB) (all []Transaction, err error) {
	const query = "SELECT trx_id, trx_mysql_thread_id, TIMESTAMPDIFF(SECOND, trx_started, NOW()) FROM information_schema.INNODB_TRX"
	err = EachRow(ctx, db, query, func(row []string) { all = append(all, newTransaction(row)) })
	// MySQL 9 can't fill that table while any transaction's statement has an emoji or binary bytes.
	if sqlerror.StateOrNumber(err) == "3854" {
		err = EachRow(ctx, db, "SHOW ENGINE INNODB STATUS", func(row []string) { all = transactionsIn(row[len(row)-1]) })
	}
	slices.SortStableFunc(all, func(a, b Transaction) int { return cmp.Compare(b.Open, a.Open) })
	return all, err
}

// newTransaction takes the ID, the connection and the age in seconds.
func newTransaction(values []string) Transaction {
	connection, _ := strconv.ParseInt(values[1], 10, 64) // 0: it has no connection
	seconds, _ := strconv.Atoi(values[2])
	return Transaction{values[0], connection, time.Duration(seconds) * time.Second}
}

// statusEntry matches an open transaction in InnoDB's status. At most two lines about its
// locks come before the line with its connection.
var statusEntry = regexp.MustCompile(`(?m)^---TRANSACTION (\d+), ACTIVE (?:\(PREPARED\) )?(\d+) sec.*(?:(?:\n[^-\n].*){0,2}?\nMySQL thread id (\d+),)?`)

func transactionsIn(status string) (all []Transaction) {
	for _, m := range statusEntry.FindAllStringSubmatch(status, -1) {
		all = append(all, newTransaction([]string{m[1], m[3], m[2]}))
	}
	return all
}
