package drivers

import (
	"database/sql"
	"testing"

	"modernc.org/sqlite"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
)

// Reads returns how much the database has read so far. Unlike a time, that is the same on a busy
// machine. db must have one connection, because the counters are those of a session.
//
// PostgreSQL counts the rows and index entries of the table, and MariaDB and MySQL those of all
// tables. SQLite counts pages, and needs the driver modernc. Before PostgreSQL 15, the test is
// skipped. So a long test that calls Reads also belongs to the part newest in the Makefile.
func Reads(t testing.TB, dialect schema.Dialect, db *sql.DB, table string) int {
	t.Helper()
	switch dialect {
	case schema.PostgreSQL:
		return readsOfPostgreSQL(t, db, table)
	case schema.MariaDB:
		return readsOfMariaDB(t, db)
	default:
		return readsOfSQLite(t, db)
	}
}

func readsOfPostgreSQL(t testing.TB, db *sql.DB, table string) (n int) {
	t.Helper()
	var version int
	must.Succeed(t, db.QueryRowContext(t.Context(), "SELECT current_setting('server_version_num')::int").Scan(&version))
	if version < 150000 {
		t.Skip("before version 15, PostgreSQL can't be asked for its counters at once")
	}

	_, err := db.ExecContext(t.Context(), "SELECT pg_stat_force_next_flush()")
	must.Succeed(t, err)
	must.Succeed(t, db.QueryRowContext(t.Context(), `SELECT (SELECT sum(seq_tup_read) FROM pg_stat_user_tables WHERE relname = $1)
  + (SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relname = $1)`, table).Scan(&n))
	return n
}

func readsOfMariaDB(t testing.TB, db *sql.DB) (n int) {
	t.Helper()
	// The entries that this optimization skips aren't counted.
	_, err := db.ExecContext(t.Context(), "SET optimizer_switch = 'index_condition_pushdown=off'")
	must.Succeed(t, err)

	rows, err := db.QueryContext(t.Context(), "SHOW SESSION STATUS LIKE 'Handler_read%'")
	must.Succeed(t, err)
	defer rows.Close()
	for rows.Next() {
		var count int
		must.Succeed(t, rows.Scan(new(string), &count))
		n += count
	}
	must.Succeed(t, rows.Err())
	return n
}

func readsOfSQLite(t testing.TB, db *sql.DB) (n int) {
	t.Helper()
	conn, err := db.Conn(t.Context())
	must.Succeed(t, err)
	defer conn.Close()
	for _, counter := range []sqlite.DBStatusOp{sqlite.DBStatusCacheHit, sqlite.DBStatusCacheMiss} {
		must.Succeed(t, conn.Raw(func(c any) error {
			pages, _, err := c.(sqlite.DBStatus).Status(counter, false)
			n += pages
			return err
		}))
	}
	return n
}
