package writeback_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// In this file, the handler's statements don't show what it reads, writes or locks.

func TestASignOfALockEndsNoProtection(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		s.exec(
			`CREATE EXTENSION citext`,
			`CREATE TABLE notes (note text)`,
			`CREATE FUNCTION talk() RETURNS trigger LANGUAGE plpgsql AS $$
			DECLARE n int; lock int;
			BEGIN
				-- This takes no lock, and needs no FOR UPDATE.
				RAISE DEBUG 'advisory: lock table stock for update';
				PERFORM FROM shows FOR KEY SHARE;
				RETURN NEW;
			END $$`,
			`CREATE FUNCTION wait() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN LOCK shows; PERFORM FROM seats; RETURN NEW; END'`,
			`CREATE TRIGGER talk BEFORE UPDATE ON stock FOR EACH ROW EXECUTE FUNCTION talk()`,
			`CREATE TRIGGER other_event BEFORE DELETE OR INSERT ON stock FOR EACH ROW EXECUTE FUNCTION wait()`,
			`CREATE TRIGGER other_column BEFORE UPDATE OF id ON stock FOR EACH ROW EXECUTE FUNCTION wait()`,
			`CREATE TRIGGER disabled BEFORE UPDATE ON stock FOR EACH ROW EXECUTE FUNCTION wait()`,
			`ALTER TABLE stock DISABLE TRIGGER disabled`,
		)
		s.Cleanup(func() { must.Get(0, s.pool.exec(context.Background(), "DROP EXTENSION citext")) })

		// No lock can be added to a join, so only the level protects it.
		const join = "SELECT units FROM stock JOIN shows USING (id)"
		s.wantAllTaken("triggers", find, save)
		s.wantAllTaken("triggers, and a join", join, save)
		s.wantAllTaken("a pure function", "SELECT length(replace('a', 'b', 'c'))", join, save)

		if s.target.Driver == pgxstoreName {
			s.wantAllTaken("Conn first", "Conn", countSeats, find, save)
			s.wantAllTaken("Conn between", find, "Conn", save)
			s.wantAllTaken("Conn, and a join", "Conn", countSeats, join, save)
			s.wantAllTaken("a write through Conn", find, "Conn: "+save)
		}
	})
}

func TestALockOfAnotherRowEndsNoProtection(t *testing.T) {
	onServers(t, func(s *site) {
		s.addOrders()
		s.exec("INSERT INTO stock SELECT id + 2, 0 FROM orders")

		s.wantAllTaken("the lock first", lockOrder, find, save)
		s.wantAllTaken("the lock between", find, "SELECT {n} FROM orders WHERE id = {serial} FOR UPDATE", save)
		s.wantAllTaken("the lock last", find, save, lockOrder, countSeats)
		s.wantAllTaken("a row of the same table", find, "SELECT {n} FROM stock WHERE id = {serial} + 2 FOR UPDATE", save)
		s.wantAllTaken("an UPDATE first", "UPDATE orders SET shipped = 1 WHERE id = {serial}", find, save)
		s.wantAllTaken("as GORM reads", lockOrder, "SELECT units FROM stock WHERE stock.id = 1 ORDER BY stock.id LIMIT 1 -- first", save)

		const join = "SELECT s.units FROM orders o JOIN stock s ON s.id = o.article WHERE o.id = {serial}"
		if s.dialect == sqlstore.PostgreSQL {
			s.wantAllTaken("FOR UPDATE OF", join+" FOR UPDATE OF o", save)
			s.wantAllTaken("FOR UPDATE OF, and a read", join+" FOR UPDATE OF o", save, countSeats)
			s.wantAllTaken("FOR UPDATE OF before LIMIT", join+" FOR UPDATE OF o LIMIT 1", save)
		} else {
			s.wantAllTaken("a join after the lock", lockOrder, join, save)
		}
	})
}

func TestWriteBackThroughViewsAndRoutines(t *testing.T) {
	onEachStore(t, func(s *site) {
		s.exec("CREATE VIEW shelf AS SELECT id, units AS pieces FROM stock", "CREATE VIEW Window_Shelf AS SELECT * FROM shelf")
		s.wantAllTaken("a view of a view", "SELECT pieces FROM Window_Shelf WHERE id = 1", save)
		if s.dialect == sqlstore.SQLite {
			return
		}

		s.exec(
			s.inDialect(
				"CREATE PROCEDURE set_units(n int) LANGUAGE sql BEGIN ATOMIC UPDATE stock SET units = n WHERE id = 1; END",
				"CREATE PROCEDURE set_units(n INT) UPDATE stock SET units = n WHERE id = 1", ""),
			s.inDialect(
				"CREATE FUNCTION get_units() RETURNS int RETURN ("+find+")",
				"CREATE FUNCTION Get_Units() RETURNS INT READS SQL DATA RETURN ("+find+")", ""),
			s.inDialect(
				"CREATE PROCEDURE take() LANGUAGE plpgsql AS 'DECLARE n int := get_units(); BEGIN PERFORM pg_sleep(0.001); IF n > 0 THEN CALL set_units(n - 1); END IF; END'",
				"CREATE PROCEDURE take() BEGIN DECLARE n INT; SELECT units INTO n FROM stock; DO SLEEP(0.001); IF n > 0 THEN CALL set_units(n - 1); END IF; END", ""),
		)
		s.wantAllTaken("a write to a view", find, "UPDATE shelf SET pieces = {n} - 1")
		s.wantAllTaken("a procedure writes", find, "CALL set_units({n} - 1)")
		s.wantAllTaken("a function reads", "SELECT get_units()", save)
		s.wantAllTaken("a procedure does both", "CALL take()")
	})
}

func TestWriteBackThroughOtherObjectsOfPostgreSQL(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		s.exec(
			`CREATE FUNCTION units_of(t text) RETURNS int LANGUAGE plpgsql AS $$ DECLARE n int;
				BEGIN EXECUTE format('SELECT units FROM %I WHERE id = 1', t) INTO n; RETURN n; END $$`,
			`CREATE TABLE counts (n int)`,
			`CREATE FUNCTION apply_count() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE stock SET units = NEW.n; RETURN NEW; END'`,
			`CREATE TRIGGER counts AFTER INSERT ON counts FOR EACH ROW EXECUTE FUNCTION apply_count()`,
			`CREATE TABLE ruled (n int)`,
			`CREATE RULE ruled AS ON INSERT TO ruled DO INSTEAD UPDATE stock SET units = NEW.n`,
			`CREATE TABLE bins (id int, units int) PARTITION BY LIST (id)`,
			`CREATE TABLE bin_1 PARTITION OF bins FOR VALUES IN (1)`,
			`INSERT INTO bins VALUES (1, 0)`,
		)
		s.wantAllTaken("EXECUTE", "SELECT units_of('stock')", save)
		s.wantAllTaken("a trigger writes", find, "INSERT INTO counts VALUES ({n} - 1)")
		s.wantAllTaken("a rule writes", find, "INSERT INTO ruled VALUES ({n} - 1)")
		s.wantAllTaken("DO", find, "DO 'BEGIN "+save+"; END'")

		s.run("a partition", func(s *site) {
			s.work(script("SELECT units FROM bin_1", "UPDATE bins SET units = {n} + 1"), 1, messages(orders))
			s.want("SELECT units FROM bins", orders)
		})
	})
}

func TestWriteBackInInTx(t *testing.T) {
	onEachStore(t, func(s *site) {
		for name, h := range map[string]handler{
			"find and save": script(find, save),
			"with a panic for each error": func(ctx context.Context, tx querier, m *yekbar.Message) error {
				must.Get(0, script(find, save)(ctx, tx, m))
				return nil
			},
		} {
			s.run(name, func(s *site) {
				inParallel(messages(orders), func(m *yekbar.Message) {
					if err := s.store.InTx(s.Context(), func(ctx context.Context, tx querier) error { return h(ctx, tx, m) }); err != nil {
						s.Error(err)
					}
				})
				s.wantTaken(orders)
			})
		}
	})
}

// The trigger must count at READ COMMITTED, and the handler's other row needs protection all the same.
func TestATriggerLocksAndCountsBehindAFunction(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		s.exec(
			fmt.Sprintf(`CREATE FUNCTION check_room() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
				PERFORM FROM shows FOR UPDATE;
				IF (SELECT count(*) FROM seats) >= %d THEN RETURN NULL; END IF;
				PERFORM pg_sleep(0.001);
				RETURN NEW;
			END $$`, capacity),
			`CREATE TRIGGER check_room BEFORE INSERT ON seats FOR EACH ROW EXECUTE FUNCTION check_room()`,
			`CREATE FUNCTION add_seat(buyer text) RETURNS int LANGUAGE sql AS 'INSERT INTO seats VALUES (buyer); SELECT 1'`,
		)
		s.addOrders()
		s.work(script(
			"SELECT shipped FROM orders WHERE id = {serial} % 20",
			"UPDATE orders SET shipped = {n} + 1 WHERE id = {serial} % 20",
			"SELECT add_seat('{id}')",
		), 1, messages(orders))
		s.want(countSeats, capacity)
		s.want("SELECT sum(shipped) FROM orders", orders)
	})
}

func TestAFunctionThatWritesIsRefusedOnThePool(t *testing.T) {
	onServers(t, func(s *site) {
		s.exec(
			s.inDialect(
				"CREATE FUNCTION book_order(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN "+takeUnit+"; RETURN n; END'",
				"CREATE FUNCTION book_order(n INT) RETURNS INT DETERMINISTIC BEGIN "+takeUnit+"; RETURN n; END", ""),
			s.inDialect(
				"CREATE FUNCTION sold() RETURNS int RETURN (SELECT sold FROM shows)",
				"CREATE FUNCTION sold() RETURNS INT DETERMINISTIC RETURN (SELECT sold FROM shows)", ""),
		)
		overPool := func(query string, then handler) error {
			_, err := s.consumer(func(ctx context.Context, tx querier, m *yekbar.Message) error {
				_, _ = s.pool.number(ctx, query) // the refusal counts although it is hidden
				return then(ctx, tx, m)
			}).Process(s.Context(), messages(1)[0])
			return err
		}

		refused := map[string]handler{"SELECT book_order(7)": script(), countSeats: script(addSeat)}
		if s.dialect == sqlstore.PostgreSQL {
			refused["SELECT length(yekbar.outbox_add('sold', '', '{}'))"] = script()
		}
		for query, then := range refused {
			if err := overPool(query, then); !errors.Is(err, yekbar.ErrOutside) {
				s.Errorf("%s: got %v, want ErrOutside", query, err)
			}
		}
		s.wantTaken(0)

		for _, query := range []string{"SELECT sold()", "SELECT count(*) FROM seats WHERE buyer = 'a'"} {
			if err := overPool(query, script(addSeat)); err != nil {
				s.Errorf("%s: %v", query, err)
			}
		}
	})
}

func TestNoLockIsAddedWhereItWouldBeAnError(t *testing.T) {
	onServers(t, func(s *site) {
		for _, query := range []string{
			"SELECT 0 UNION (SELECT units FROM stock) ORDER BY 1 DESC LIMIT 1",
			"SELECT 0 UNION ALL (SELECT units FROM stock LIMIT 1) ORDER BY 1 DESC",
			"SELECT units FROM stock WHERE id = 1 UNION (SELECT units FROM stock WHERE id = 2)",
			"SELECT DISTINCT units FROM stock",
			"SELECT max(units) FROM stock",
			"SELECT sum(units) OVER () FROM stock",
			"SELECT units FROM stock GROUP BY units",
			"SELECT s.units FROM shows LEFT JOIN stock s USING (id)",
			"WITH s AS (SELECT * FROM stock) SELECT units FROM s",
		} {
			s.run(query, func(s *site) {
				s.work(script(query, save), 1, messages(20))
				s.work(script(lockShow, query, save), 1, messages(20))
				s.wantTaken(40)
			})
		}
	})
}

func TestAMigrationIsNoticedWhileTheConsumerRuns(t *testing.T) {
	onServers(t, func(s *site) {
		s.exec("CREATE VIEW offer AS SELECT sold AS units FROM shows")
		levels := make(chan string, 100)
		c := s.consumerWithLevels(script("SELECT units FROM offer", "UPDATE stock SET units = {n} - 1"), levels)
		must.Get(c.Process(s.Context(), messages(1)[0]))
		if len(levels) > 0 {
			s.Fatalf("before the migration, the log says %s", <-levels)
		}

		s.exec("CREATE OR REPLACE VIEW offer AS SELECT units FROM stock")
		await.True(s.TB, 2*time.Minute, "the handler is protected", func() bool {
			must.Get(c.Process(s.Context(), messages(1)[0]))
			return len(levels) > 0
		})

		s.exec("UPDATE stock SET units = 1000")
		s.workWith(c, 1, messages(orders))
		s.wantTaken(orders)
	})
}

// The handler asks the catalog in the middle of its work, which must disturb nothing.
func TestANewNameWhileTheConnectionIsInUse(t *testing.T) {
	t.Parallel()
	t.Run("rows are open", func(t *testing.T) {
		t.Parallel()
		s := newSite(t, target{Driver: pgxstoreName, DSN: servers.PostgreSQL(t)})
		s.exec("CREATE VIEW shelf AS SELECT * FROM stock")
		s.work(queueForEachRow("SELECT units FROM stock", "UPDATE shelf SET units = $1 - 1"), 1, messages(orders))
		s.wantTaken(orders)
	})
	t.Run("ROW_COUNT", func(t *testing.T) {
		t.Parallel()
		s := newSite(t, target{Driver: "mysql", DSN: mariaDSN(t)})
		s.work(script(takeUnit, "UPDATE shows SET sold = ROW_COUNT()"), 1, messages(1))
		s.want("SELECT sold FROM shows", 1)
	})
}
