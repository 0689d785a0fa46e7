package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A gap is something that a restore has left out.
type gap struct {
	damage  string // lines of SQL
	handler string // a statement that fails
	own     bool   // it counts as the message's failure
	doctor  string // a part of its finding; "": there is none
	repair  string // SQL that follows its advice; "": it prints SQL
}

const (
	sell         = "INSERT INTO sales VALUES (1)"
	beforeSale   = "CREATE TRIGGER noted BEFORE INSERT ON sales FOR EACH ROW "
	dropTrigger  = "DROP TRIGGER noted"
	plpgsqlNoted = "CREATE OR REPLACE FUNCTION noted() RETURNS trigger LANGUAGE plpgsql AS "
	brokenView   = "CREATE TABLE gone (n int)\nCREATE VIEW totals AS SELECT n FROM gone\nDROP TABLE gone"
)

var gaps = map[sqlstore.Dialect][]gap{
	sqlstore.PostgreSQL: {
		{damage: plpgsqlNoted + "'BEGIN PERFORM note(); RETURN NEW; END'\n" + beforeSale + "EXECUTE FUNCTION noted()", handler: sell,
			doctor: "routine note", repair: "CREATE FUNCTION note() RETURNS int LANGUAGE sql AS 'SELECT 1'"},
		{damage: plpgsqlNoted + "'BEGIN INSERT INTO public.notes VALUES (1); RETURN NEW; END'", handler: sell, doctor: "table notes", repair: "CREATE TABLE notes (n int)"},
		{damage: plpgsqlNoted + "$$BEGIN /* CALL a() */ IF (NEW.n = ANY(ARRAY[int4(1), coalesce(1, 2)])) THEN PERFORM(lower('= b()')); END IF; " +
			"WITH c(n) AS (SELECT 1), d(n) AS (SELECT 1) INSERT INTO notes(n) SELECT n / 0 FROM d; END$$", handler: sell, own: true},
		{damage: "CREATE MATERIALIZED VIEW totals AS SELECT 1 WITH NO DATA", handler: "SELECT * FROM totals", doctor: "totals"},
		{damage: "CREATE TABLE parts (n int CHECK (n > 0)) PARTITION BY RANGE (n)", handler: "INSERT INTO parts VALUES (1)",
			doctor: "no partition", repair: "CREATE TABLE rest PARTITION OF parts DEFAULT"},
		{handler: "INSERT INTO parts VALUES (0)", own: true},
		{damage: `CREATE TABLE "It's" (n serial PRIMARY KEY); INSERT INTO "It's" VALUES (1), (2), (3)`, handler: `INSERT INTO "It's" DEFAULT VALUES`, own: true, doctor: "sequence"},
		{damage: "CREATE VIEW entry AS SELECT 1 AS n", handler: "INSERT INTO entry VALUES (1)"}, // without its trigger
		{damage: "CREATE PUBLICATION copies FOR TABLE notes", handler: "DELETE FROM notes"},     // without its key
		{handler: sell + " ON CONFLICT (n) DO NOTHING"},
		{handler: "SET LOCAL ROLE gone"},
		{handler: "LOAD 'gone'"},
		{handler: "SELECT nextval('gone')"},
		{handler: "SELECT 1::gone"},
		{handler: "SELECT 'a' COLLATE gone"},
		{handler: "SELECT current_setting('app.gone')"},
		{handler: "SET LOCAL TIME ZONE 'nowhere'", own: true},
		{handler: "DO 'BEGIN RAISE object_not_in_prerequisite_state; END'", own: true},
		{handler: "ROLLBACK TO SAVEPOINT gone", own: true},
	},
	sqlstore.MariaDB: {
		{damage: beforeSale + "CALL `note`(NEW.n)", handler: sell, doctor: "routine note", repair: "CREATE PROCEDURE Note(n int) DO 1"},
		{damage: dropTrigger + "\n" + beforeSale + "SET NEW.n = abs(taxed(NEW.n))", handler: sell,
			doctor: "routine taxed", repair: "CREATE FUNCTION taxed(n int) RETURNS int DETERMINISTIC RETURN n"},
		{damage: dropTrigger + "\n" + beforeSale + "INSERT INTO notes(n) VALUES (1)", handler: sell, doctor: "table notes", repair: "CREATE TABLE notes (n int)"},
		{damage: dropTrigger + "\n" + beforeSale + "BEGIN /* CALL a() */ SET @a = CONVERT(now(), DATETIME(6)), @b = 1 = ANY(SELECT 1), @c = POINT(1, 2), @d = concat('\\'= b()', \"= c()\"); " +
			"SIGNAL SQLSTATE '45000'; END", handler: sell, own: true},
		{damage: dropTrigger + "\nCREATE DEFINER = gone@localhost TRIGGER noted BEFORE INSERT ON sales FOR EACH ROW DO 1", handler: sell, doctor: "gone@localhost", repair: dropTrigger},
		{damage: brokenView, handler: "SELECT * FROM totals", doctor: "view totals", repair: "CREATE TABLE gone (n int)"},
		{damage: "SET foreign_key_checks = 0\nCREATE TABLE items (n int, FOREIGN KEY (n) REFERENCES orders (n))\nSET foreign_key_checks = 1", handler: "INSERT INTO items VALUES (1)", own: true,
			doctor: "table orders", repair: "CREATE TABLE orders (n int PRIMARY KEY)"},
		{damage: "CREATE TABLE parts (n int, t text) PARTITION BY LIST (n) (PARTITION p VALUES IN (0))", handler: "INSERT INTO parts VALUES (1, '')"},
		{handler: "SELECT * FROM parts PARTITION (gone)"},
		{handler: "CALL gone()"},
		{handler: "SELECT NEXTVAL(numbers)"},
		{handler: "SELECT 'a' COLLATE gone"},
		{handler: "SELECT * FROM sales FORCE INDEX (gone)"},
		{damage: "CREATE TABLE texts (t text)", handler: "SELECT * FROM texts WHERE MATCH (t) AGAINST ('a')"},
		{handler: "SET ROLE gone"},
		{handler: "SET time_zone = 'Europe/Gone'"},
		{handler: "ROLLBACK TO SAVEPOINT gone", own: true},
		{damage: "CREATE PROCEDURE leaves() RELEASE SAVEPOINT gone", handler: "CALL leaves()", own: true},
	},
	sqlstore.SQLite: {
		{damage: beforeSale + "BEGIN UPDATE notes SET n = 1; END", handler: sell, doctor: "table notes", repair: "CREATE TABLE notes (n int)"},
		{damage: dropTrigger + "\n" + beforeSale + "BEGIN SELECT of_the_program(); END", handler: sell},
		{damage: "CREATE VIEW sums AS SELECT of_the_program(n) FROM sales JOIN json_each('[]')", handler: "SELECT * FROM sums"},
		{damage: brokenView, handler: "SELECT * FROM totals", doctor: "view totals", repair: "CREATE TABLE gone (n int)"},
		{damage: "CREATE TABLE items (n int REFERENCES orders)", handler: "INSERT INTO items VALUES (1)", doctor: "table orders", repair: "CREATE TABLE orders (n int PRIMARY KEY)"},
		{handler: "SELECT n FROM sales ORDER BY n COLLATE gone"},
		{handler: "SELECT n FROM sales INDEXED BY gone"},
		{handler: "INSERT INTO notes VALUES (1) ON CONFLICT (n) DO NOTHING"},
		{handler: "DELETE FROM notes; DELETE FROM lost"},
		{handler: "DELETE FROM notes; SELECT json('{')", own: true},
		{handler: "ROLLBACK TO SAVEPOINT gone", own: true},
	},
}

func TestAnIncompleteRestoreCostsNoAttempt(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, sqlFixture{}).withoutDeadline()
		s.direct.SetMaxOpenConns(1)
		s.outside("CREATE TABLE sales (n int)")
		if err := s.Store.(*sqlstore.Store).InstallOutboxSQL(s.ctx); err != nil {
			t.Fatal(err)
		}
		for _, g := range gaps[d.Dialect] {
			for line := range strings.Lines(g.damage) {
				s.outside(line)
			}
			s.wantBlame(d, g)
			if g.damage == "" {
				continue
			}
			found := s.complaints(s.Store, "objects")
			if g.doctor == "" && len(found) == 0 {
				continue
			}
			if g.doctor == "" || len(found) != 1 || !strings.Contains(found[0].Text, g.doctor) {
				t.Errorf("%s: doctor finds %v, want %q", g.damage, found, g.doctor)
			}
			s.repair(s.Store, "objects", g.repair)
		}
	})
}

func (s *sqlTest) wantBlame(d drivers.Driver, g gap) {
	want := func(store string, err error) {
		if yekbar.CountsAsAttempt(err) != g.own || errors.Is(err, yekbar.ErrEnvironment) == g.own {
			s.Errorf("%s: %s: got %v; want the message's failure: %t", store, g.handler, err, g.own)
		}
	}
	_, err := s.attempt(s.ctx, "a", func(_ context.Context, tx *sql.Tx) error { return s.exec(tx, g.handler) })
	want("sqlstore", err)
	if d.Name != "pgx" {
		return
	}
	pool, err := pgxstore.Open(s.ctx, s.dsn)
	if err != nil {
		s.Fatal(err)
	}
	defer pool.Close()
	want("pgxstore", pgxstore.New(pool, pgxstore.Config{}).InTx(s.ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, g.handler)
		return err
	}))
}

func TestDoctorCallsNoBuiltInFunctionMissing(t *testing.T) {
	t.Parallel()
	servers.Long(t)
	s := newSQLTest(t, drivers.Named(t, "mysql"), sqlFixture{})
	for _, name := range s.statementsOf("SELECT `FUNCTION` FROM information_schema.SQL_FUNCTIONS") {
		for _, args := range []string{"()", "(1)", "(1, 1)", "(1, 1, 1)"} {
			if _, err := s.direct.ExecContext(s.ctx, "DO 0 AND "+name+args); err == nil {
				s.outside("CREATE PROCEDURE uses_" + name + "() DO 0 AND " + name + args)
				break
			}
		}
	}
	if found := s.complaints(s.Store, "objects"); len(found) > 0 {
		t.Error(found)
	}
}
