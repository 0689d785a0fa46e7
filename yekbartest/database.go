package yekbartest

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/snapshot"
)

// Rows returns an Instance.State that has a line for each row of the queries:
//
//	State: yekbartest.Rows(db, "SELECT sku, units FROM stock")
//
// For a pool of pgx, db is stdlib.OpenDBFromPool(pool).
func Rows(db *sql.DB, queries ...string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		rows, err := snapshot.Read(ctx, db, queries)
		return strings.Join(rows, "\n"), err
	}
}

// Database creates an empty database on a PostgreSQL, MariaDB or MySQL server, and drops
// it at the end of the test. It touches no other database. driver and dsn are the
// arguments of sql.Open, for a user who may create databases. The result is the driver's DSN
// of the new database:
//
//	dsn := yekbartest.Database(t, "pgx", os.Getenv("TEST_DATABASE_URL"))
//
// For MariaDB and MySQL, dsn may also be a URL, mysql://USER:PASSWORD@HOST:PORT/DATABASE, with the
// driver's options as its query. A PgBouncer must pass on all databases, with an entry for *.
//
// An empty dsn fails the test, so that a missing variable can't switch it off unnoticed.
func Database(t testing.TB, driver, dsn string) string {
	t.Helper()
	name := "yekbartest_" + strings.ToLower(rand.Text())
	dsn = fromMySQLURL(dsn)
	result, err := withDatabase(dsn, name)
	if err != nil {
		t.Fatal(err)
	}
	server, err := sql.Open(driver, dsn) //nolint:forbidigo // no handler uses this pool
	if err != nil {
		t.Fatalf("yekbartest: open the database server: %v", err)
	}
	t.Cleanup(func() { server.Close() })
	server.SetMaxIdleConns(0)
	if _, err := server.ExecContext(t.Context(), "CREATE DATABASE "+name); err != nil {
		t.Fatalf("yekbartest: create a database for the test (the server must run, and the user needs that right): %v", err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := dropDatabase(ctx, server, name, isPostgreSQL(dsn)); err != nil {
			t.Errorf("yekbartest: drop the database %s (close your pool with t.Cleanup): %v", name, err)
		}
	})
	return result
}

func dropDatabase(ctx context.Context, server *sql.DB, name string, onPostgreSQL bool) error {
	// A pooler keeps its sessions after the test has closed its pool. DROP DATABASE WITH (FORCE) would
	// end them too, but it fails for most users while autovacuum works in the database.
	if onPostgreSQL {
		_, err := server.ExecContext(ctx, `
			SELECT pg_terminate_backend(pid)
			FROM pg_stat_activity
			WHERE datname = '`+name+`' AND usename = session_user`)
		if err != nil {
			return err
		}
	}

	_, err := server.ExecContext(ctx, "DROP DATABASE "+name)
	return err
}

// fromMySQLURL turns a URL of MariaDB or MySQL into the DSN that their driver reads. It returns
// anything else as it is.
func fromMySQLURL(dsn string) string {
	u, err := url.Parse(dsn)
	if err != nil || (u.Scheme != "mysql" && u.Scheme != "mariadb") || u.Host == "" {
		return dsn
	}
	// A / ? or # in the password has ended the host too early. An error of the driver would show
	// the password's beginning as a port.
	if u.User == nil && strings.Contains(dsn, "@") {
		return dsn
	}

	login := u.User.Username()
	if password, ok := u.User.Password(); ok {
		login += ":" + password
	}
	result := login + "@tcp(" + u.Host + ")" + cmp.Or(u.EscapedPath(), "/")
	if u.RawQuery != "" {
		// For the driver, the database's name follows the last slash.
		result += "?" + strings.ReplaceAll(u.RawQuery, "/", "%2F")
	}
	return result
}

func isPostgreSQL(dsn string) bool { return isPostgreSQLURL(dsn) || keywords.MatchString(dsn) }

func isPostgreSQLURL(dsn string) bool {
	return strings.HasPrefix(dsn, "postgres://") || strings.HasPrefix(dsn, "postgresql://")
}

// keywords matches PostgreSQL's other form of a DSN, "host=… user=…".
var keywords = regexp.MustCompile(`^\s*\w+\s*=`)

// withDatabase returns the DSN of another database on the same server. Its errors don't
// repeat the DSN, which may have a password.
func withDatabase(dsn, name string) (string, error) {
	switch slash := strings.LastIndexByte(dsn, '/'); {
	case isPostgreSQLURL(dsn):
		if u, err := url.Parse(dsn); err == nil && !u.Query().Has("dbname") && !u.Query().Has("database") {
			u.Path = "/" + name
			return u.String(), nil
		}
	case keywords.MatchString(dsn):
		return dsn + " dbname=" + name, nil // the last one counts
	case slash >= 0 && !strings.Contains(dsn, "://"):
		if _, options, ok := strings.Cut(dsn[slash:], "?"); ok {
			name += "?" + options
		}
		return dsn[:slash+1] + name, nil
	}
	return "", errors.New("yekbartest: the DSN is empty or has an unknown form; use postgres://USER:PASSWORD@HOST:PORT/DATABASE or mysql://USER:PASSWORD@HOST:PORT/DATABASE, and percent-encode the password")
}
