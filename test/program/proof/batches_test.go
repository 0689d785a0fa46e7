package proof_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// A batchCase is a handler whose three messages, numbered from 1, come in one batch.
type batchCase struct {
	name   string
	tables string   // creates what the handler needs, beside the table booked
	first  []string // the statements of message 1, before those of all
	all    []string // the statements of each message; # is its number
	want   string   // the rows of booked, and the numbers of the messages that fail
	state  string   // a part of SharingError.What; "": the messages share a transaction
	inText bool     // only the text shows the state, so a plain *sql.DB doesn't notice it
}

const (
	book       = "INSERT INTO booked VALUES ('#')"
	bookTenant = "INSERT INTO booked VALUES ('#' || coalesce(current_setting('app.tenant', true), ''))"
	staging    = "CREATE TEMP TABLE IF NOT EXISTS staging (n text) ON COMMIT DELETE ROWS"
	bookStaged = "INSERT INTO booked SELECT n FROM staging"
	setTenant  = "CREATE FUNCTION set_tenant(t text) RETURNS text LANGUAGE sql AS $$ SELECT set_config('app.tenant', t, true) $$;"
	parents    = "CREATE TABLE parents (n int PRIMARY KEY); CREATE TABLE children (n int REFERENCES parents"
	adopt      = "INSERT INTO parents SELECT 1 WHERE # = 2"
)

func trigger(kind, timing, body string) string {
	return "CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN " + body + "; RETURN NULL; END $$; CREATE TABLE entries (n int);" +
		"CREATE " + kind + " TRIGGER balanced AFTER INSERT ON entries " + timing + " FOR EACH ROW EXECUTE FUNCTION fire();"
}

var postgreSQLBatches = []batchCase{
	{name: "no state", all: []string{book}, want: "1 2 3"},
	{name: "texts that look like state", tables: "CREATE TABLE users (role text, notify text)", want: "1 2 3",
		all: []string{"UPDATE users SET role = 'SET LOCAL a = 1; SELECT set_config(' -- NOTIFY x", "SELECT notify FROM users", "SAVEPOINT s", book, "RELEASE s"}},
	{name: "state that the handler doesn't reach", tables: setTenant + parents + " DEFERRABLE INITIALLY DEFERRED)", all: []string{book}, want: "1 2 3"},
	{name: "a harmless trigger", tables: trigger("", "", "PERFORM lower('A')"), all: []string{"INSERT INTO entries VALUES (1)", book}, want: "1 2 3"},
	{name: "advisory locks", all: []string{"INSERT INTO booked SELECT '#' WHERE pg_try_advisory_xact_lock(7)"}, want: "1 2 3"},

	{name: "SET LOCAL", first: []string{"/* for RLS */ set local app.tenant = 'a'"}, all: []string{bookTenant}, want: "1a 2 3", state: "SET LOCAL", inText: true},
	{name: "set_config", first: []string{"SELECT pg_catalog.SET_CONFIG ('app.tenant', 'a', true)"}, all: []string{bookTenant}, want: "1a 2 3", state: "set_config", inText: true},
	{name: "DO", first: []string{"DO $$ BEGIN SET LOCAL app.tenant = 'a'; END $$"}, all: []string{bookTenant}, want: "1a 2 3", state: "DO", inText: true},
	{name: "a function that calls another", tables: setTenant + `CREATE PROCEDURE "Enter"() LANGUAGE plpgsql AS $$ BEGIN PERFORM Set_Tenant('a'); END $$`,
		first: []string{`CALL "Enter"()`}, all: []string{bookTenant}, want: "1a 2 3", state: "set_tenant", inText: true},
	{name: "a trigger's setting", tables: trigger("", "", "SET LOCAL app.tenant = 'a'"),
		first: []string{"INSERT INTO entries VALUES (1)"}, all: []string{bookTenant}, want: "1a 2 3", state: "function fire"},
	{name: "a role", first: []string{book, "SET LOCAL ROLE pg_monitor"}, all: []string{"SELECT 1"}, want: "1", state: "SET LOCAL", inText: true},
	{name: "a cursor", all: []string{"DECLARE c CURSOR FOR SELECT 1", book}, want: "1 2 3", state: "DECLARE", inText: true},

	{name: "a temporary table", all: []string{staging, "INSERT INTO staging VALUES ('#')", bookStaged}, want: "1 2 3", state: "TEMPORARY", inText: true},
	{name: "a temporary table of the session", tables: staging, all: []string{"INSERT INTO staging VALUES ('#')", bookStaged}, want: "1 2 3", state: "temporary table staging"},
	{name: "an unused temporary table", tables: staging, all: []string{book}, want: "1 2 3"},
	{name: "ON COMMIT DROP", all: []string{"CREATE TEMP TABLE staging ON COMMIT DROP AS SELECT '#'::text AS n", bookStaged}, want: "1 2 3", state: "TEMPORARY", inText: true},

	{name: "a deferred foreign key", tables: parents + " DEFERRABLE INITIALLY DEFERRED)",
		first: []string{"INSERT INTO children VALUES (1)"}, all: []string{adopt, book}, want: "2 3 !1", state: "children_n_fkey"},
	{name: "SET CONSTRAINTS", tables: parents + " DEFERRABLE)",
		first: []string{"SET CONSTRAINTS ALL DEFERRED", "INSERT INTO children VALUES (1)"}, all: []string{adopt, book}, want: "2 3 !1", state: "SET CONSTRAINTS", inText: true},
	{name: "a deferred trigger", tables: trigger("CONSTRAINT", "INITIALLY DEFERRED", "IF (SELECT sum(n) FROM entries) <> 0 THEN RAISE 'unbalanced'; END IF"),
		all: []string{"INSERT INTO entries VALUES (# - 2)", book}, want: "2 !1 !3", state: "deferred constraint balanced"},

	{name: "NOTIFY", all: []string{"NOTIFY stock", book}, want: "1 2 3", state: "NOTIFY", inText: true},
	{name: "pg_notify", all: []string{"SELECT pg_notify('stock', '')", book}, want: "1 2 3", state: "pg_notify", inText: true},
	{name: "a trigger's notification", tables: trigger("", "", "NOTIFY stock"), all: []string{"INSERT INTO entries VALUES (1)", book}, want: "1 2 3", state: "function fire"},
}

var sqliteBatches = []batchCase{
	{name: "no state", tables: parents + ")", all: []string{book}, want: "1 2 3"},
	{name: "a deferred foreign key", tables: parents + " deferrable\ninitially  deferred)",
		first: []string{"INSERT INTO children VALUES (1)"}, all: []string{adopt, book}, want: "2 3 !1", state: "table children"},
	{name: "defer_foreign_keys", tables: parents + ")",
		first: []string{"PRAGMA defer_foreign_keys = 1", "INSERT INTO children VALUES (1)"}, all: []string{adopt, book}, want: "2 3 !1", state: "PRAGMA"},
}

// These belong to the session, so the next message sees them with and without a batch.
var mariaDBBatches = []batchCase{
	{name: "a variable", first: []string{"SET @tenant = 'a'"}, all: []string{"INSERT INTO booked VALUES (CONCAT('#', @tenant))"}, want: "1a 2a 3a"},
}

func (c batchCase) statements(m *yekbar.Message) (ss []yekbar.Statement) {
	texts := c.all
	if m.ID == "1" {
		texts = slices.Concat(c.first, texts)
	}
	for _, text := range texts {
		ss = append(ss, yekbar.Statement{SQL: strings.ReplaceAll(text, "#", m.ID)})
	}
	return ss
}

// A shop is a store over one connection, so that all messages have the same session.
type shop[Tx any] struct {
	store interface {
		yekbar.Store[Tx]
		Migrate(ctx context.Context) error
	}
	pool session
	inTx func(Tx) session
	db   *sql.DB // another pool
}

func sqlShop(t *testing.T, d drivers.Driver, guarded bool) shop[*sql.Tx] {
	dsn := d.DSN(t)
	db := d.Open(t, dsn, guarded)
	db.SetMaxOpenConns(1)
	store := sqlstore.New(db, d.Dialect, sqlstore.Config{AllowUnguarded: "the tests run with and without a guard"})
	s := shop[*sql.Tx]{store, newSession(db.ExecContext, db.QueryRowContext), inSQLTx, d.Open(t, dsn, false)}
	check(t, s.store.Migrate(t.Context()))
	return s
}

func pgxShop(t *testing.T, dsn string, mode pgx.QueryExecMode) shop[pgx.Tx] {
	c, err := pgxpool.ParseConfig(dsn)
	check(t, err)
	c.MaxConns, c.ConnConfig.DefaultQueryExecMode = 1, mode
	pgxstore.Guard(c)
	pool, err := pgxpool.NewWithConfig(t.Context(), c)
	check(t, err)
	t.Cleanup(pool.Close)
	inTx := func(tx pgx.Tx) session { return newSession(tx.Exec, tx.QueryRow) }
	s := shop[pgx.Tx]{pgxstore.New(pool, pgxstore.Config{}), newSession(pool.Exec, pool.QueryRow), inTx, drivers.Named(t, "pgx").Open(t, dsn, false)}
	check(t, s.store.Migrate(t.Context()))
	return s
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run handles the case's batch. It returns the result in the form of batchCase.want.
func (s shop[Tx]) run(t *testing.T, c batchCase, asStatements bool, config yekbar.Config) (result string, whyAlone error) {
	ctx := t.Context()
	check(t, s.pool.exec(ctx, "CREATE TABLE booked (n VARCHAR(9))"))
	if c.tables != "" {
		check(t, s.pool.exec(ctx, c.tables))
	}
	config.Timeout = 30 * time.Second // many other tests keep the server busy
	consumer, err := yekbar.NewConsumer(c.name, s.store, func(ctx context.Context, tx Tx, m *yekbar.Message) error {
		for _, st := range c.statements(m) {
			_ = s.inTx(tx).exec(ctx, st.SQL) // the store must not depend on getting its refusal back
		}
		return nil
	}, config)
	if asStatements {
		consumer, err = yekbar.NewStatementConsumer(c.name, s.store, func(_ context.Context, m *yekbar.Message) ([]yekbar.Statement, error) {
			return c.statements(m), nil
		}, config)
	}
	check(t, err)
	results := consumer.ProcessBatch(ctx, []*yekbar.Message{{ID: "1"}, {ID: "2"}, {ID: "3"}})
	rows, err := s.db.QueryContext(ctx, "SELECT n FROM booked ORDER BY n")
	check(t, err)
	defer rows.Close()
	for n := ""; rows.Next(); result += " " + n {
		check(t, rows.Scan(&n))
	}
	check(t, rows.Err())
	for i, r := range results {
		if r.Err != nil {
			t.Log(r.Err)
			result += " !" + strconv.Itoa(i+1)
		}
	}
	return strings.TrimSpace(result), consumer.WhyAlone()
}

const resetPostgreSQL = `DISCARD TEMP; DROP TABLE IF EXISTS booked, users, entries, children, parents; DROP ROUTINE IF EXISTS fire, set_tenant, "Enter"`

// checkBatches runs the cases one after the other, in one database. reset empties it.
func (s shop[Tx]) checkBatches(t *testing.T, cases []batchCase, reset string, asStatements bool) {
	for _, c := range cases {
		var log strings.Builder
		got, why := s.run(t, c, asStatements, yekbar.Config{Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))})
		if got != c.want {
			t.Errorf("%s: the batch gave %q, want %q", c.name, got, c.want)
		}
		if (why == nil) != (c.state == "") || !strings.Contains(fmt.Sprint(why), c.state) || !strings.Contains(log.String(), c.state) || strings.Count(log.String(), "\n") > 1 {
			t.Errorf("%s: want one warning that names %q, got %v, and the log:\n%s", c.name, c.state, why, &log)
		}
		check(t, s.pool.exec(t.Context(), reset))
	}
}

func TestABatchDoesNotChangeWhatAHandlerDoes(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		switch s := sqlShop(t, d, true); d.Dialect {
		case sqlstore.PostgreSQL:
			s.checkBatches(t, postgreSQLBatches, resetPostgreSQL, false)
			seen := slices.DeleteFunc(slices.Clone(postgreSQLBatches), func(c batchCase) bool { return c.inText })
			t.Run("plain", func(t *testing.T) { sqlShop(t, d, false).checkBatches(t, seen, resetPostgreSQL, false) })
		case sqlstore.SQLite:
			s.checkBatches(t, sqliteBatches, "DROP TABLE booked; DROP TABLE children; DROP TABLE parents", false)
		default:
			s.checkBatches(t, mariaDBBatches, "DROP TABLE booked", false)
		}
	})
	for name, mode := range map[string]pgx.QueryExecMode{"pgxstore": pgx.QueryExecModeCacheStatement, "pgxstore with statements": pgx.QueryExecModeExec} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pgxShop(t, servers.PostgreSQL(t), mode).checkBatches(t, postgreSQLBatches, resetPostgreSQL, mode == pgx.QueryExecModeExec)
		})
	}
}

// The wrong twin: without the checks, the same handlers give other results.
func TestAlwaysShareLetsStatePass(t *testing.T) {
	t.Parallel()
	wrong := map[string]string{
		"SET LOCAL": "1a 2a 3a", "a function that calls another": "1a 2a 3a", "a trigger's setting": "1a 2a 3a",
		"a temporary table of the session": "1 1 1 2 2 3", "a deferred foreign key": "1 2 3", "a deferred trigger": "1 2 3",
	}
	s := pgxShop(t, servers.PostgreSQL(t), pgx.QueryExecModeExec)
	for name, want := range wrong {
		c := postgreSQLBatches[slices.IndexFunc(postgreSQLBatches, func(c batchCase) bool { return c.name == name })]
		if got, why := s.run(t, c, false, yekbar.Config{AlwaysShare: true}); got != want || why != nil {
			t.Errorf("%s: got %q and %v, want %q", name, got, why, want)
		}
		check(t, s.pool.exec(t.Context(), resetPostgreSQL))
	}
}

// pgx takes the name of a prepared statement in place of its text.
func TestAStatementThatTheConnectionHasPreparedStopsSharing(t *testing.T) {
	t.Parallel()
	s := pgxShop(t, servers.PostgreSQL(t), pgx.QueryExecModeCacheStatement)
	for name, call := range map[string]string{"by_name": "by_name", "by_execute": "EXECUTE by_execute"} {
		check(t, s.store.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Prepare(ctx, name, "SELECT set_config('app.tenant', 'a', true)")
			return err
		}))
		s.checkBatches(t, []batchCase{{name: name, first: []string{call}, all: []string{bookTenant}, want: "1a 2 3", state: name}}, resetPostgreSQL, false)
	}
}

// database/sql closes rows at the end of a transaction. The check of the batch must wait for that.
func TestTheLastHandlerOfABatchLeavesRowsOpen(t *testing.T) {
	t.Parallel()
	s := sqlShop(t, drivers.Named(t, "pgx"), true)
	calls := 0
	consumer, err := yekbar.NewConsumer("inventory", s.store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) (err error) {
		if calls++; m.ID == "2" {
			_, err = tx.QueryContext(context.WithoutCancel(ctx), "SELECT generate_series(1, 9)") //nolint:rowserrcheck,sqlclosecheck // on purpose
		}
		return err
	}, yekbar.Config{Timeout: 30 * time.Second})
	check(t, err)
	if r := consumer.ProcessBatch(t.Context(), []*yekbar.Message{{ID: "1"}, {ID: "2"}}); r[0].Err != nil || r[1].Err != nil || calls != 2 {
		t.Errorf("%d calls, with the results %v", calls, r)
	}
}

func TestYekbartestNamesStateThatLastsUntilCommit(t *testing.T) {
	t.Parallel()
	d := drivers.Named(t, "pgx")
	err := yekbartest.Try(t, pgxFixture(d, func(ctx context.Context, c call) error { // one sale at each time
		return c.tx.exec(ctx, "INSERT INTO sales SELECT 'sold' WHERE NOT EXISTS (SELECT FROM sales WHERE xmin = pg_current_xact_id()::xid)")
	}))
	if f, ok := errors.AsType[*yekbartest.Failure](err); !ok || f.Check != yekbartest.InOneBatch || !strings.Contains(f.Likely, "depends on a transaction of its own") {
		t.Errorf("got %v", err)
	}
	check(t, yekbartest.Try(t, pgxFixture(d, func(ctx context.Context, c call) error {
		return c.tx.exec(ctx, staging+"; INSERT INTO staging VALUES ('"+c.ID+"'); INSERT INTO sales SELECT n FROM staging")
	})))
}
