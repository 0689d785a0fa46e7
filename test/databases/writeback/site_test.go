// Package writeback_test runs handlers that read a table and write it back, and right handlers
// that a higher isolation level would make wrong. All have default settings.
package writeback_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/worker"
)

func TestMain(m *testing.M) {
	subprocess.Role("replica", runReplica)
	os.Exit(servers.Main(m))
}

const (
	orders      = 100
	connections = 8

	// Each handler may need a second connection, for a read through the pool.
	poolSize = 2*connections + 4

	// pgxstoreName stands where the other targets have the name of a driver for sqlstore.
	pgxstoreName = "pgxstore"
)

// A target is a database, and a store for it.
type target struct {
	Driver string
	DSN    string

	// ReadCommitted sets the store's Isolation.
	ReadCommitted bool

	Migrated bool // the user may not migrate
}

// A querier is a transaction or a pool, of pgx or of database/sql. Its statements have at most one
// parameter, $1.
type querier struct {
	exec   func(ctx context.Context, sql string, args ...any) error
	number func(ctx context.Context, sql string, args ...any) (int, error)
	tx     any
}

type pgxQuerier interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

func overPgx(q pgxQuerier) querier {
	return querier{
		tx: q,
		exec: func(ctx context.Context, sql string, args ...any) error {
			rows, err := q.Query(ctx, sql, args...)
			if err != nil {
				return err
			}
			rows.Close()
			return rows.Err()
		},
		number: func(ctx context.Context, sql string, args ...any) (n int, err error) {
			err = q.QueryRow(ctx, sql, args...).Scan(&n)
			return n, err
		},
	}
}

type sqlQuerier interface {
	ExecContext(ctx context.Context, sql string, args ...any) (sql.Result, error)
	QueryRowContext(ctx context.Context, sql string, args ...any) *sql.Row
}

func overSQL(q sqlQuerier, d sqlstore.Dialect) querier {
	bind := func(sql string) string {
		if d == sqlstore.PostgreSQL {
			return sql
		}
		return strings.ReplaceAll(sql, "$1", "?")
	}
	return querier{
		tx: q,
		exec: func(ctx context.Context, sql string, args ...any) error {
			_, err := q.ExecContext(ctx, bind(sql), args...)
			return err
		},
		number: func(ctx context.Context, sql string, args ...any) (n int, err error) {
			err = q.QueryRowContext(ctx, bind(sql), args...).Scan(&n)
			return n, err
		},
	}
}

// A database is an open target.
type database struct {
	dialect sqlstore.Dialect
	store   yekbar.Store[querier]
	pool    querier
	close   func()
}

func (to target) open(ctx context.Context) database {
	if to.Driver == pgxstoreName {
		return to.openPgx(ctx)
	}

	d, _ := drivers.Find(to.Driver)
	db := must.Get(sqlstore.Open(d.SQL, to.DSN))
	db.SetMaxIdleConns(poolSize)

	var c sqlstore.Config
	if to.ReadCommitted {
		c.Isolation = sql.LevelReadCommitted
	}
	store := sqlstore.New(db, d.Dialect, c)
	if !to.Migrated {
		must.Get(0, store.Migrate(ctx))
	}

	forth := func(_ context.Context, tx *sql.Tx) (querier, error) { return overSQL(tx, d.Dialect), nil }
	back := func(q querier) (*sql.Tx, error) { return q.tx.(*sql.Tx), nil }
	return database{d.Dialect, yekbar.MapTx(store, forth, back), overSQL(db, d.Dialect), func() { _ = db.Close() }}
}

func (to target) openPgx(ctx context.Context) database {
	config := must.Get(pgxpool.ParseConfig(to.DSN))
	config.MaxConns = poolSize
	pgxstore.Guard(config)
	pool := must.Get(pgxpool.NewWithConfig(ctx, config))

	var c pgxstore.Config
	if to.ReadCommitted {
		c.Isolation = pgx.ReadCommitted
	}
	store := pgxstore.New(pool, c)
	if !to.Migrated {
		must.Get(0, store.Migrate(ctx))
	}

	forth := func(_ context.Context, tx pgx.Tx) (querier, error) { return overPgx(tx), nil }
	back := func(q querier) (pgx.Tx, error) { return q.tx.(pgx.Tx), nil }
	return database{sqlstore.PostgreSQL, yekbar.MapTx(store, forth, back), overPgx(pool), pool.Close}
}

// A site is a new database with a shop's tables. Its only article has 1,000 units.
type site struct {
	testing.TB
	database
	target target

	concurrency int // of its workers; 0: connections
}

func newSite(t testing.TB, to target) *site {
	s := &site{TB: t, database: to.open(t.Context()), target: to}
	t.Cleanup(s.close)
	s.exec(
		"CREATE TABLE stock (id INT PRIMARY KEY, units INT NOT NULL)",
		"CREATE TABLE shows (id INT PRIMARY KEY, sold INT NOT NULL)",
		"CREATE TABLE seats (buyer VARCHAR(40) PRIMARY KEY)",
		"INSERT INTO stock VALUES (1, 1000)",
		"INSERT INTO shows VALUES (1, 0)",
	)
	return s
}

// onEachStore runs a test with both stores, on all databases.
func onEachStore(t *testing.T, test func(s *site)) {
	t.Parallel()
	t.Run(pgxstoreName, func(t *testing.T) {
		t.Parallel()
		test(newSite(t, target{Driver: pgxstoreName, DSN: servers.PostgreSQL(t)}))
	})
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) {
		test(newSite(t, target{Driver: d.Name, DSN: d.DSN(t)}))
	})
}

// reopen connects to the target again.
func (s *site) reopen() {
	s.database = s.target.open(s.Context())
	s.Cleanup(s.close)
}

// withSetting returns the site's DSN for MariaDB or MySQL, with a setting for each session.
func withSetting(s *site, name, value string) string {
	config := must.Get(mysql.ParseDSN(s.target.DSN))
	if config.Params == nil {
		config.Params = map[string]string{}
	}

	// MariaDB before 11.1 has another name for it.
	if _, err := s.pool.number(s.Context(), "SELECT length(@@"+name+")"); err != nil {
		name = strings.Replace(name, "transaction", "tx", 1)
	}
	config.Params[name] = value
	return config.FormatDSN()
}

func mariaDSN(t *testing.T) string { return drivers.Named(t, "mysql").DSN(t) }

// onServers is onEachStore without SQLite, where only one transaction writes at a time.
func onServers(t *testing.T, test func(s *site)) {
	t.Parallel()
	for _, driver := range []string{pgxstoreName, "pgx"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			test(newSite(t, target{Driver: driver, DSN: servers.PostgreSQL(t)}))
		})
	}
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		test(newSite(t, target{Driver: d.Name, DSN: d.DSN(t)}))
	})
}

// onPostgreSQL runs a test with both stores.
func onPostgreSQL(t *testing.T, test func(s *site)) {
	t.Parallel()
	for _, driver := range []string{pgxstoreName, "pgx"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			test(newSite(t, target{Driver: driver, DSN: servers.PostgreSQL(t)}))
		})
	}
}

// run runs a part of a test, which has the site to itself and finds the tables as they were made.
func (s *site) run(name string, test func(s *site)) {
	s.TB.(*testing.T).Run(name, func(t *testing.T) {
		s.exec("UPDATE stock SET units = 1000", "UPDATE shows SET sold = 0", "DELETE FROM seats")
		test(&site{TB: t, database: s.database, target: s.target})
	})
}

func (s *site) exec(statements ...string) {
	s.Helper()
	for _, statement := range statements {
		if err := s.pool.exec(s.Context(), statement); err != nil {
			s.Fatalf("%s: %v", statement, err)
		}
	}
}

func (s *site) want(query string, want int) {
	s.Helper()
	if got := must.Get(s.pool.number(s.Context(), query)); got != want {
		s.Errorf("%s gives %d, want %d", query, got, want)
	}
}

func (s *site) wantTaken(units int) {
	s.Helper()
	s.want("SELECT 1000 - units FROM stock WHERE id = 1", units)
}

type handler = yekbar.Handler[querier]

func newName() string { return "consumer-" + rand.Text() }

func (s *site) consumer(h handler) *yekbar.Consumer[querier] {
	return must.Get(yekbar.NewConsumer(newName(), s.store, h, yekbar.Config{Logger: s.noWarnings()}))
}

// consumerWithLevels returns a consumer whose log lines go to a channel.
func (s *site) consumerWithLevels(h handler, lines lineWriter) *yekbar.Consumer[querier] {
	return must.Get(yekbar.NewConsumer(newName(), s.store, h, yekbar.Config{Logger: slog.New(slog.NewTextHandler(lines, nil))}))
}

type lineWriter chan string

func (w lineWriter) Write(line []byte) (int, error) {
	w <- string(line)
	return len(line), nil
}

// statementConsumer returns a consumer that sends one statement, with the message's ID for {id}.
func (s *site) statementConsumer(statement string) *yekbar.Consumer[querier] {
	return must.Get(yekbar.NewStatementConsumer(newName(), s.store, func(_ context.Context, m *yekbar.Message) ([]yekbar.Statement, error) {
		return []yekbar.Statement{{SQL: strings.ReplaceAll(statement, "{id}", m.ID)}}, nil
	}, yekbar.Config{Logger: s.noWarnings()}))
}

// noWarnings returns a logger at whose warnings the test fails.
func (s *site) noWarnings() *slog.Logger {
	return slog.New(slog.NewTextHandler(failingWriter{s.TB}, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

type failingWriter struct{ t testing.TB }

func (w failingWriter) Write(line []byte) (int, error) {
	w.t.Errorf("the log has %s", line)
	return len(line), nil
}

// messages returns n messages with new IDs, which end in the numbers from 0.
func messages(n int) []*yekbar.Message {
	prefix := rand.Text()
	all := make([]*yekbar.Message, n)
	for i := range all {
		all[i] = &yekbar.Message{ID: fmt.Sprint(prefix, "-", i), Topic: "orders"}
	}
	return all
}

// work lets a worker apply the messages, and returns how often it has called the handler. No attempt
// may fail, and nothing may be logged as a warning.
func (s *site) work(h handler, batch int, ms []*yekbar.Message) int {
	var calls atomic.Int64
	counted := func(ctx context.Context, tx querier, m *yekbar.Message) error {
		calls.Add(1)
		return h(ctx, tx, m)
	}
	s.workWith(s.consumer(counted), batch, ms)
	return int(calls.Load())
}

func (s *site) workWith(c worker.Processor, batch int, ms []*yekbar.Message) {
	broker := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	must.Get(0, broker.Publisher().Publish(s.Context(), ms))
	config := worker.Config{Concurrency: cmp.Or(s.concurrency, connections), Batch: batch, Logger: s.noWarnings()}
	s.runUntilApplied(must.Get(worker.New(broker.Source("orders"), c, config)), len(ms))
}

func (s *site) runUntilApplied(w *worker.Worker, n int) {
	s.Helper()
	s.runUntil(w, func() bool { return w.Stats().Applied >= int64(n) || w.Stats().Failed > 0 })
	if stats := w.Stats(); stats.Applied != int64(n) || stats.Failed+stats.Parked+stats.SetAside > 0 {
		s.Errorf("the worker has ended with %+v; want %d applied messages and no failure", stats, n)
	}
}

func (s *site) runUntil(w *worker.Worker, done func() bool) {
	ctx, stop := context.WithCancel(s.Context())
	ended := make(chan error)
	go func() { ended <- w.Run(ctx) }()

	await.Within(2*time.Minute, done)
	stop()
	if err := <-ended; err != nil {
		s.Errorf("the worker has ended with %v", err)
	}
}

// think stands for the time that a handler needs between its read and its write.
func think() { time.Sleep(time.Millisecond) } //nolint:forbidigo // it waits for nothing

const (
	readUnits = "SELECT units FROM stock WHERE id = $1"
	setUnits  = "UPDATE stock SET units = $1 WHERE id = 1"
	takeUnit  = "UPDATE stock SET units = units - 1 WHERE id = 1"
)

// readAndWrite takes one unit. It reads with one querier, and writes with another.
func readAndWrite(ctx context.Context, reader, writer querier) error {
	units, err := reader.number(ctx, readUnits, 1)
	if err != nil {
		return err
	}
	think()
	return writer.exec(ctx, setUnits, units-1)
}

func writeBack(ctx context.Context, tx querier, _ *yekbar.Message) error {
	return readAndWrite(ctx, tx, tx)
}

func connOf(tx querier) *pgx.Conn { return tx.tx.(pgx.Tx).Conn() }

// queueForEachRow returns a handler for pgxstore. It queues a statement with each number of a query as $1.
func queueForEachRow(query, statement string) handler {
	return func(ctx context.Context, tx querier, _ *yekbar.Message) error {
		rows, _ := tx.tx.(pgx.Tx).Query(ctx, query) // ForEachRow returns its error
		var n int
		_, err := pgx.ForEachRow(rows, []any{&n}, func() error {
			think()
			return pgxstore.Queue(ctx, tx.tx.(pgx.Tx), yekbar.Statement{SQL: statement, Args: []any{n}})
		})
		return err
	}
}
