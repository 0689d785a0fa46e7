package dbserver

import (
	"context"
	"database/sql"
	"errors"
)

// LostCommits says what is wrong with a server for which [LosesCommits] is true, and how to end that.
const LostCommits = "innodb_flush_log_at_trx_commit is 0, so a crash of the server loses commits that it has confirmed. " +
	"Change that in its configuration, and run SET GLOBAL innodb_flush_log_at_trx_commit = 1"

// LosesCommits reports whether MariaDB or MySQL keeps confirmed commits only in its own memory. No
// session can change that. A node of Galera loses none, because the other nodes have them.
//
// With the value 2, commits survive a crash of the server, but not of its machine. That is like
// PostgreSQL without fsync, which is usual on a developer's machine. Only yekbar doctor reports both.
func LosesCommits(ctx context.Context, q Querier) (bool, error) {
	var flush int
	if err := q.QueryRowContext(ctx, "SELECT @@innodb_flush_log_at_trx_commit").Scan(&flush); err != nil || flush != 0 {
		return false, err
	}

	var galera string
	err := q.QueryRowContext(ctx, GaleraQuery).Scan(new(string), &galera)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return false, err
	}
	return !IsGalera(galera), nil
}

// SyncSQLite makes the commits of a connection to SQLite wait for the disk. With less than FULL, a
// power cut can lose them. SQLite allows the change only between transactions.
func SyncSQLite(ctx context.Context, conn *sql.Conn) error {
	const full = 2
	var level int
	if err := conn.QueryRowContext(ctx, "PRAGMA synchronous").Scan(&level); err != nil || level >= full {
		return err
	}

	_, err := conn.ExecContext(ctx, "PRAGMA synchronous = FULL")
	return err
}
