package yekbartest

import (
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
// arguments of sql.Open, for a user who may create databases. The result is dsn with the
// new database's name:
//
//	dsn := yekbartest.Database(t, "pgx", os.Getenv("TEST_DATABASE_URL"))
//
// An empty dsn fails the test, so that a missing variable can't switch it off unnoticed.
func Database(t testing.TB, driver, dsn string) string {
	t.Helper()
	name := "yekbartest_" + strings.ToLower(rand.Text())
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
		if _, err := server.ExecContext(ctx, "DROP DATABASE "+name); err != nil {
			t.Errorf("yekbartest: drop the database %s (close your pool with t.Cleanup): %v", name, err)
		}
	})
	return result
}

// keywords matches PostgreSQL's other form of a DSN, "host=… user=…".
var keywords = regexp.MustCompile(`^\s*\w+\s*=`)

// withDatabase returns the DSN of another database on the same server. Its errors don't
// repeat the DSN, which may have a password.
func withDatabase(dsn, name string) (string, error) {
	switch slash := strings.LastIndexByte(dsn, '/'); {
	case strings.HasPrefix(dsn, "postgres://"), strings.HasPrefix(dsn, "postgresql://"):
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
	return "", errors.New("yekbartest: the DSN is empty or has an unknown form; use postgres://USER:PASSWORD@HOST:PORT/DATABASE or USER:PASSWORD@tcp(HOST:PORT)/")
}
