package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"

	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// longestWait ends a trial that hangs.
const longestWait = 15 * time.Minute

// A storeKind is a store together with its database.
type storeKind string

const (
	pgxStore     storeKind = "pgxstore"
	sqlStore     storeKind = "sqlstore" // on PostgreSQL
	mariaDBStore storeKind = "MariaDB"
)

// openDB connects through database/sql.
func (k storeKind) openDB(url string) (*sql.DB, sqlstore.Dialect, error) {
	if k != mariaDBStore {
		db, err := sqlstore.Open("pgx", url)
		return db, sqlstore.PostgreSQL, err
	}
	c, err := servers.MariaDBConfig(url)
	if err != nil {
		return nil, "", err
	}
	db, err := sqlstore.Open("mysql", c.FormatDSN())
	return db, sqlstore.MariaDB, err
}

// A site has the server and the processes of one trial. As in a test, a failure ends its goroutine.
type site struct {
	ctx     context.Context
	options options
	store   storeKind
	row     *row

	url      string
	admin    *sql.DB         // PostgreSQL doesn't count its statements
	direct   *sqlstore.Store // for calls without a replica; pgxstore makes them through such a store too
	cleanups []func()
}

// open starts the server, and makes Yekbar's tables.
func (s *site) open() {
	kind, uncounted := servers.KindPostgreSQL, "&pg_stat_statements.track=none"
	settings := map[string]string{"shared_preload_libraries": "pg_stat_statements", "shared_buffers": "32MB", "max_parallel_workers_per_gather": "0"}
	if s.store == mariaDBStore {
		kind, uncounted, settings = servers.KindMariaDB, "", nil
	}
	server, err := servers.Start(s.ctx, kind, servers.Options{Settings: settings, Fsync: s.options.fsync})
	s.check(err)
	s.Cleanup(func() { s.fail(server.Close()) })
	s.url = server.URL()

	s.admin, _ = s.connect(s.url + uncounted)
	if s.store != mariaDBStore {
		s.exec("CREATE EXTENSION pg_stat_statements")
	}
	db, dialect := s.connect(s.url)
	s.direct = sqlstore.New(db, dialect, sqlstore.Config{})
	s.check(s.direct.Migrate(s.ctx))
}

func (s *site) connect(url string) (*sql.DB, sqlstore.Dialect) {
	db, dialect, err := s.store.openDB(url)
	s.check(err)
	s.Cleanup(func() { db.Close() })
	return db, dialect
}

func (s *site) close() {
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
}

func (s *site) exec(text string) {
	_, err := s.admin.ExecContext(s.ctx, text)
	s.check(err)
}

func (s *site) number(text string) (n float64) {
	s.check(s.admin.QueryRowContext(s.ctx, text).Scan(&n))
	return n
}

// keepOpen executes statements in a transaction that lasts as long as the trial.
func (s *site) keepOpen(statements ...string) {
	tx, err := s.admin.BeginTx(s.ctx, nil)
	s.check(err)
	s.Cleanup(func() { _ = tx.Rollback() }) // the server is removed anyway
	for _, text := range statements {
		_, err := tx.ExecContext(s.ctx, text)
		s.check(err)
	}
}

// size applies --scale to a number of rows.
func (s *site) size(n int) int { return max(1, int(float64(n)*s.options.scale)) }

// pause lets d pass, multiplied by --scale.
func (s *site) pause(d time.Duration) {
	wait.For(s.ctx, time.Duration(float64(d)*s.options.scale))
	s.check(s.ctx.Err())
}

func (s *site) fail(err error) {
	if err != nil {
		s.row.err = errors.Join(s.row.err, fmt.Errorf("%s: %w", s.row.name, err))
	}
}

// check ends the trial at an error.
func (s *site) check(err error) {
	if err != nil {
		s.fail(err)
		runtime.Goexit()
	}
}

// These methods implement subprocess.Test, which logs only after a failure.

func (s *site) Helper()                         {}
func (s *site) Cleanup(f func())                { s.cleanups = append(s.cleanups, f) }
func (s *site) Fatal(args ...any)               { s.check(errors.New(fmt.Sprint(args...))) }
func (s *site) Failed() bool                    { return s.row.err != nil }
func (s *site) Logf(format string, args ...any) { s.fail(fmt.Errorf(format, args...)) }
