package writeback_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The handlers of this file are right at READ COMMITTED. They must stay right.

const capacity = 30

// sellSeat returns a handler that takes a lock, counts the seats, and sells one if there is room. It
// leaves the locked row unchanged, so PostgreSQL would notice no conflict.
func sellSeat(lock func(context.Context, querier) error) handler {
	return func(ctx context.Context, tx querier, m *yekbar.Message) error {
		if err := lock(ctx, tx); err != nil {
			return err
		}
		sold, err := tx.number(ctx, "SELECT count(*) FROM seats")
		if err != nil || sold >= capacity {
			return err
		}
		think()
		return errors.Join(
			tx.exec(ctx, "INSERT INTO seats VALUES ($1)", m.ID),
			tx.exec(ctx, "UPDATE seats SET buyer = upper(buyer) WHERE buyer = $1", m.ID),
		)
	}
}

func sending(statement string, args ...any) func(context.Context, querier) error {
	return func(ctx context.Context, tx querier) error { return tx.exec(ctx, statement, args...) }
}

// amongWriteBacks gives every second message to writeBack, so that the consumer often guesses wrong.
func amongWriteBacks(h handler) handler {
	return func(ctx context.Context, tx querier, m *yekbar.Message) error {
		if strings.ContainsAny(m.ID[len(m.ID)-1:], "02468") {
			return writeBack(ctx, tx, m)
		}
		return h(ctx, tx, m)
	}
}

// wantFullHouse runs a handler that sells seats: alone, and among messages that write back.
func (s *site) wantFullHouse(name string, h handler) {
	s.run(name, func(s *site) {
		s.work(h, 1, messages(2*capacity))
		s.want("SELECT count(*) FROM seats", capacity)
	})
	s.run(name+" among write-backs", func(s *site) {
		s.work(amongWriteBacks(h), 1, messages(orders))
		s.want("SELECT count(*) FROM seats", capacity)
		s.wantTaken(orders / 2)
	})
}

func (s *site) lockShow() func(context.Context, querier) error {
	if s.dialect == sqlstore.SQLite {
		return sending("SELECT 1")
	}
	return sending("SELECT id FROM shows WHERE id = $1 FOR UPDATE", 1)
}

func TestAReadAfterALockSeesTheNewestRows(t *testing.T) {
	onEachStore(t, func(s *site) {
		sell := sellSeat(s.lockShow())
		s.wantFullHouse("FOR UPDATE", sell)

		s.run("in batches with write-backs", func(s *site) {
			s.work(amongWriteBacks(sell), 10, messages(orders))
			s.want("SELECT count(*) FROM seats", capacity)
			s.wantTaken(orders / 2)
		})

		s.run("the lock comes after a write-back", func(s *site) {
			s.work(func(ctx context.Context, tx querier, m *yekbar.Message) error {
				_, readErr := tx.number(ctx, "SELECT count(*) FROM stock")
				if err := errors.Join(readErr, tx.exec(ctx, "UPDATE stock SET units = 0 WHERE id = 2")); err != nil {
					return err
				}
				return sell(ctx, tx, m)
			}, 1, messages(2*capacity))
			s.want("SELECT count(*) FROM seats", capacity)
		})
	})
}

func TestTheOtherLocksOfPostgreSQL(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		s.exec(
			`CREATE FUNCTION wait_for_show() RETURNS void LANGUAGE sql AS 'SELECT FROM shows FOR UPDATE'`,
			`CREATE FUNCTION enter_show() RETURNS void LANGUAGE sql AS 'SELECT wait_for_show()'`,
			fmt.Sprintf(`CREATE FUNCTION sell(buyer text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
				PERFORM pg_advisory_xact_lock(7);
				INSERT INTO seats SELECT buyer WHERE (SELECT count(*) FROM seats) < %d;
				PERFORM pg_sleep(0.001);
			END $$`, capacity),
			`CREATE TABLE wishes (buyer text)`,
			`CREATE FUNCTION grant_wish() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM sell(NEW.buyer); RETURN NEW; END'`,
			`CREATE TRIGGER wishes AFTER INSERT ON wishes FOR EACH ROW EXECUTE FUNCTION grant_wish()`,
		)

		for name, lock := range map[string]string{
			"an advisory lock": "SELECT pg_catalog.pg_advisory_xact_lock(7)",
			"LOCK TABLE":       "LOCK TABLE shows IN EXCLUSIVE MODE",
			"a function":       "SELECT enter_show()",
			"DO":               "DO 'BEGIN PERFORM FROM shows FOR NO KEY UPDATE; END'",
			"an UPDATE":        "UPDATE shows SET sold = sold",
		} {
			s.wantFullHouse(name, sellSeat(sending(lock)))
		}

		for name, statement := range map[string]string{
			"a function that counts": "SELECT sell($1)",
			"a trigger that counts":  "INSERT INTO wishes VALUES ($1)",
		} {
			s.wantFullHouse(name, func(ctx context.Context, tx querier, m *yekbar.Message) error {
				return tx.exec(ctx, statement, m.ID)
			})
		}
	})
}

func TestALockThroughConn(t *testing.T) {
	t.Parallel()
	s := newSite(t, target{Driver: pgxstoreName, DSN: servers.PostgreSQL(t)})
	s.wantFullHouse("Conn", sellSeat(func(ctx context.Context, tx querier) error {
		_, err := connOf(tx).Exec(ctx, "SELECT FROM shows FOR UPDATE")
		return err
	}))
}

// Neither built-in functions, nor the user's without a lock, nor Yekbar's end the protection.
func TestFunctionsThatTakeNoLock(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		s.exec(`CREATE FUNCTION note_buyer(buyer text) RETURNS void LANGUAGE sql AS 'INSERT INTO seats VALUES (md5(buyer))'`)
		s.work(func(ctx context.Context, tx querier, m *yekbar.Message) error {
			return errors.Join(
				tx.exec(ctx, "SELECT note_buyer($1), gen_random_uuid()", m.ID),
				tx.exec(ctx, `SELECT yekbar.outbox_add('sold', $1, '{}', '{"ordered": true}')`, m.ID),
				writeBack(ctx, tx, m),
			)
		}, 1, messages(orders))
		s.wantTaken(orders)
	})
}

func TestRightHandlersRunOnce(t *testing.T) {
	onEachStore(t, func(s *site) {
		forUpdate := " FOR UPDATE"
		if s.dialect == sqlstore.SQLite {
			forUpdate = ""
		}
		lockAndWrite := func(ctx context.Context, tx querier, _ *yekbar.Message) error {
			units, err := tx.number(ctx, readUnits+forUpdate, 1)
			return errors.Join(err, tx.exec(ctx, setUnits, units-1))
		}
		onlyWrite := func(ctx context.Context, tx querier, _ *yekbar.Message) error { return tx.exec(ctx, takeUnit) }
		after := func(query string, h handler) handler {
			return func(ctx context.Context, tx querier, m *yekbar.Message) error {
				_, err := tx.number(ctx, query)
				return errors.Join(err, h(ctx, tx, m))
			}
		}
		wantOnce := func(s *site, h handler) {
			if calls := s.work(h, 1, messages(orders)); calls != orders {
				s.Errorf("%d orders have needed %d calls", orders, calls)
			}
		}

		for name, h := range map[string]handler{
			"FOR UPDATE":                lockAndWrite,
			"a look, then FOR UPDATE":   after("SELECT count(*) FROM stock", lockAndWrite),
			"a read of another table":   after("SELECT sold FROM shows", onlyWrite),
			"a table's name in a value": after("SELECT length('FROM stock')", onlyWrite),
		} {
			s.run(name, func(s *site) {
				wantOnce(s, h)
				s.wantTaken(orders)
			})
		}

		s.run("beside a consumer that writes back", func(s *site) {
			var both sync.WaitGroup
			both.Go(func() { s.work(writeBack, 1, messages(orders)) })
			both.Go(func() { wantOnce(s, onlyWrite) })
			both.Wait()
			s.wantTaken(2 * orders)
		})
	})
}

// At REPEATABLE READ, the UPDATE wouldn't see the row that has made the INSERT fail.
func TestARowThatOnlyAUniqueKeyShows(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		var rival sync.Once
		c := s.consumer(func(ctx context.Context, tx querier, m *yekbar.Message) error {
			if err := writeBack(ctx, tx, m); err != nil {
				return err
			}
			rival.Do(func() { s.exec("INSERT INTO shows VALUES (2, 1)") })

			must.Get(0, tx.exec(ctx, "SAVEPOINT first_seat"))
			if tx.exec(ctx, "INSERT INTO shows VALUES (2, 1)") == nil {
				return nil
			}
			return errors.Join(tx.exec(ctx, "ROLLBACK TO first_seat"), tx.exec(ctx, "UPDATE shows SET sold = sold + 1 WHERE id = 2"))
		})
		must.Get(c.Process(s.Context(), messages(1)[0]))
		s.want("SELECT sold FROM shows WHERE id = 2", 2)
	})
}

// Another program sells a seat during each call, just before the handler gets its lock. A handler that
// counts in a snapshot misses that seat, even at SERIALIZABLE.
func TestACountAfterALockSeesAnotherProgramsSeat(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		s.exec(
			`CREATE TABLE counts (seen int)`,
			`CREATE FUNCTION lock_and_count() RETURNS int LANGUAGE plpgsql AS $$
				BEGIN PERFORM FROM shows FOR UPDATE; RETURN (SELECT count(*) FROM seats); END $$`,
			`CREATE FUNCTION count_by_cursor() RETURNS int LANGUAGE plpgsql AS $$ DECLARE n int; c CURSOR FOR SELECT count(*) FROM seats;
				BEGIN PERFORM FROM shows FOR UPDATE; OPEN c; FETCH c INTO n; CLOSE c; RETURN n; END $$`,
			`CREATE FUNCTION lock_row(t text) RETURNS int LANGUAGE plpgsql AS $$
				BEGIN EXECUTE 'SELECT FROM ' || t || ' FOR UPDATE'; RETURN 0; END $$`,
			`CREATE VIEW locked_shows AS SELECT * FROM shows FOR UPDATE`,
			`CREATE VIEW sold AS SELECT count(*) AS n FROM seats`,
		)

		const updateShow = "UPDATE shows SET sold = sold"
		scripts := map[string][]string{
			"FOR UPDATE":                 {lockShow, countSeats},
			"inside a function":          {"SELECT lock_and_count()"},
			"with a cursor":              {"SELECT count_by_cursor()"},
			"by EXECUTE":                 {"SELECT lock_row('shows')", countSeats},
			"through views":              {"SELECT id FROM locked_shows", "SELECT n FROM sold"},
			"an UPDATE":                  {updateShow, countSeats},
			"after an earlier look":      {countSeats, lockShow, countSeats},
			"an UPDATE after a look":     {countSeats, updateShow, countSeats},
			"after a write-back":         {find, save, lockShow, countSeats},
			"an UPDATE and a write-back": {updateShow, find, save, countSeats},
		}
		if s.target.Driver == pgxstoreName {
			scripts["through Conn"] = []string{"Conn: " + lockShow, countSeats}
			scripts["through PgConn, after a look"] = []string{countSeats, "PgConn: " + lockShow, countSeats}
			scripts["through PgConn, after a write-back"] = []string{find, save, "PgConn: " + lockShow, countSeats}
			scripts["through Conn, with a join"] = []string{"Conn: " + lockShow, "SELECT units FROM stock JOIN shows USING (id)", save, countSeats}
		}

		for name, steps := range scripts {
			s.run(name, func(s *site) {
				if missed := s.missedSeats(steps, yekbar.Config{}); missed != 0 {
					s.Errorf("the handler has missed %d seats", missed)
				}
			})
		}
	})
}

// missedSeats runs a script that ends with a count of the seats. Before each run, the consumer gets a
// message that needs SERIALIZABLE, and inserts a seat.
func (s *site) missedSeats(steps []string, config yekbar.Config) (missed int) {
	config.Logger = s.noWarnings()
	counting := false
	c := must.Get(yekbar.NewConsumer(newName(), s.store, func(ctx context.Context, tx querier, m *yekbar.Message) error {
		if !counting {
			return script(countSeats, addSeat)(ctx, tx, m)
		}
		must.Get(0, s.pool.exec(yekbar.Outside(ctx), "INSERT INTO seats VALUES (gen_random_uuid())"))
		return script(append(steps, addSeat, "INSERT INTO counts VALUES ({n})")...)(ctx, tx, m)
	}, config))

	for _, counting = range []bool{true, false, true, true} {
		s.exec("DELETE FROM counts")
		must.Get(c.Process(s.Context(), messages(1)[0]))
		missed += must.Get(s.pool.number(s.Context(), "SELECT coalesce(max((SELECT count(*) FROM seats) - 1 - seen), 0) FROM counts"))
	}
	return missed
}

// They change different columns, so only a rule for whole rows keeps them apart.
func TestOneConsumerShipsAndAnotherCancels(t *testing.T) {
	onEachStore(t, func(s *site) {
		s.addOrders()
		var both sync.WaitGroup
		for own, other := range map[string]string{"shipped": "cancelled", "cancelled": "shipped"} {
			h := script("SELECT "+other+" FROM orders WHERE id = {serial}", "below 1", "UPDATE orders SET "+own+" = 1 WHERE id = {serial}")
			both.Go(func() { s.work(h, 1, messages(orders)) })
		}
		both.Wait()
		s.want("SELECT count(*) FROM orders WHERE shipped + cancelled = 1", orders)
	})
}

// An added lock would make each of these wrong. An UPDATE comes first, which invites that lock.
func TestReadsThatALockWouldNotProtect(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		s.addOrders()
		s.exec("CREATE TABLE agents (id int PRIMARY KEY, load int NOT NULL)")
		const first = "UPDATE orders SET shipped = 1 WHERE id = {serial}"

		s.run("find and upsert", func(s *site) {
			const id = "{serial} / 10 + 10"
			s.work(script(first, "SELECT sold FROM shows WHERE id = "+id,
				"INSERT INTO shows VALUES ("+id+", {n} + 1) ON CONFLICT (id) DO UPDATE SET sold = excluded.sold"), 1, messages(orders))
			s.want("SELECT sum(sold) FROM shows", orders)
		})

		s.run("ORDER BY and LIMIT", func(s *site) {
			s.exec("INSERT INTO agents SELECT generate_series(1, 20), 0")
			s.work(script(first, "SELECT id FROM agents ORDER BY load, id LIMIT 1", "UPDATE agents SET load = load + 1 WHERE id = {n}"), 1, messages(40))
			s.want("SELECT max(load) FROM agents", 2)
		})

		s.wantAllTaken("DELETE and INSERT", first, find, "DELETE FROM stock", "INSERT INTO stock VALUES (1, {n} - 1)")

		// The other program makes pauses, because nothing could give these handlers a place in the line.
		for name, query := range map[string]string{
			"a join": "SELECT units FROM stock JOIN shows USING (id)",
			"a CTE":  "WITH s AS (SELECT * FROM stock) SELECT units FROM s",
		} {
			s.run(name, func(s *site) {
				var calls, others atomic.Int64
				s.work(func(ctx context.Context, tx querier, m *yekbar.Message) error {
					if calls.Add(1)%3 == 0 {
						must.Get(0, s.pool.exec(yekbar.Outside(ctx), takeUnit))
						others.Add(1)
					}
					return script(first, query, save)(ctx, tx, m)
				}, 1, messages(orders))
				s.wantTaken(orders + int(others.Load()))
			})
		}
	})
}

func TestALookByKeyBeforeAnInsertRunsOnce(t *testing.T) {
	onEachStore(t, func(s *site) {
		h := script("SELECT 1 FROM shows WHERE (shows.id = {serial} + 2) AND sold >= 0", "below 1", "INSERT INTO shows VALUES ({serial} + 2, 1)")
		if calls := s.work(h, 1, messages(orders)); calls != orders {
			s.Errorf("%d orders have needed %d calls", orders, calls)
		}
		s.want("SELECT sum(sold) FROM shows", orders)
	})
}

// Each message reads all rows, and updates its own. At SERIALIZABLE, each would lose to all others.
func TestAWideReadCausesNoConflicts(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		s.addOrders()
		h := script("SELECT article FROM orders", "UPDATE orders SET shipped = {n} WHERE id = {serial}")
		if calls := s.work(h, 1, messages(orders)); calls > orders+connections {
			s.Errorf("%d orders have needed %d calls", orders, calls)
		}
		s.want("SELECT sum(shipped) FROM orders", orders)
	})
}

// No other transaction sees a temporary table. At a raised level, these messages would lose at their hot row.
func TestATemporaryTableNeedsNoProtection(t *testing.T) {
	onEachStore(t, func(s *site) {
		h := script(
			"CREATE TEMPORARY TABLE IF NOT EXISTS staged (n INT)", "DELETE FROM staged", "INSERT INTO staged VALUES (1)",
			"UPDATE stock SET units = units - (SELECT sum(n) FROM staged)", "DELETE FROM staged",
		)
		if calls := s.work(h, 1, messages(orders)); calls != orders {
			s.Errorf("%d orders have needed %d calls", orders, calls)
		}
		s.wantTaken(orders)
	})
}
