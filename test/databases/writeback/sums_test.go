package writeback_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

func TestASumMissesNoRow(t *testing.T) {
	onEachStore(t, func(s *site) {
		s.exec("CREATE TABLE items (id INT PRIMARY KEY, amount INT NOT NULL)", "CREATE TABLE names (name INT)", "CREATE TABLE logins (name INT UNIQUE)")
		check := func(name, query string, want int, steps ...string) {
			s.run(name, func(s *site) {
				s.exec("DELETE FROM items")
				s.work(script(steps...), 1, messages(2*capacity))
				s.want(query, want)
			})
		}

		const (
			sum     = "SELECT coalesce(sum(amount), 0) FROM items"
			addItem = "INSERT INTO items VALUES ({serial}, 1)"
		)
		check("a balance", countSeats, capacity, countSeats, ifRoom, addSeat)
		check("in one statement", countSeats, capacity, "INSERT INTO seats SELECT '{id}' FROM (SELECT count(*) AS n FROM seats) sold WHERE n < 30")
		check("a total", "SELECT sold FROM shows", 2*capacity, addItem, sum, "UPDATE shows SET sold = {n}")
		check("a running balance", "SELECT max(amount) FROM items", 2*capacity,
			"SELECT amount FROM items ORDER BY amount DESC LIMIT 1", "INSERT INTO items VALUES ({serial}, {n} + 1)")

		// Eight messages in a row have the same name.
		const name = "{serial} - {serial} % 8"
		check("first or create", "SELECT count(*) FROM names", 8,
			"SELECT 1 FROM names WHERE name = "+name+" LIMIT 1", "below 1", "INSERT INTO names VALUES ("+name+")")
		check("first or create, with a unique key", "SELECT count(*) FROM logins", 8,
			"SELECT 1 FROM logins WHERE name = "+name, "below 1", "INSERT INTO logins VALUES ("+name+")")

		ignoring := "INSERT INTO items VALUES (" + name + ", 1) ON CONFLICT DO NOTHING"
		if s.dialect == sqlstore.MariaDB {
			ignoring = "INSERT IGNORE INTO items VALUES (" + name + ", 1)"
		}
		check("an INSERT that hides its conflict", countSeats, 8, "SELECT 1 FROM items WHERE id = "+name, "below 1", ignoring, addSeat)

		s.addOrders()
		const shipped = "SELECT count(*) FROM orders WHERE shipped = 1"
		check("a count of rows that it updates", shipped, capacity, shipped, ifRoom, "UPDATE orders SET shipped = 1 WHERE id = {serial}")
	})
}

// The procedure takes a lock and reads, but that is not the handler's business.
func TestASumBesideTheOutboxProcedure(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		s := newSite(t, target{Driver: d.Name, DSN: d.DSN(t)})
		must.Succeed(t, sqlstore.New(s.pool.tx.(*sql.DB), d.Dialect, sqlstore.Config{}).InstallOutboxSQL(t.Context()))

		s.work(script(countSeats, ifRoom, addSeat, "CALL yekbar_outbox_add('sold', '', '{}', NULL)"), 1, messages(2*capacity))
		s.want(countSeats, capacity)
	})
}

func TestASumInADefaultOrATrigger(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		s.exec(
			`CREATE FUNCTION seats_sold() RETURNS int LANGUAGE sql AS 'SELECT count(*)::int FROM seats, pg_sleep(0.001)'`,
			`ALTER TABLE seats ADD number int DEFAULT seats_sold()`,
		)
		s.work(script(addSeat), 1, messages(capacity))
		s.want("SELECT count(DISTINCT number) FROM seats", capacity)

		s.exec(
			`ALTER TABLE seats DROP number`,
			`CREATE FUNCTION check_room() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN CASE WHEN seats_sold() < 40 THEN NEW END; END'`,
			`CREATE TRIGGER check_room BEFORE INSERT ON seats FOR EACH ROW EXECUTE FUNCTION check_room()`,
		)
		s.workWith(s.statementConsumer(addSeat), 1, messages(capacity))
		s.want(countSeats, 40)
	})
}

// An UPDATE before the count ends Yekbar's own protection, so only the server's level is left.
func TestTheSerializableOfTheServerIsNotLowered(t *testing.T) {
	onServers(t, func(s *site) {
		s.addOrders()
		if s.dialect == sqlstore.PostgreSQL {
			s.exec(`DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET default_transaction_isolation = serializable', current_database()); END $$`)
		} else {
			s.target.DSN = withSetting(s, "transaction_isolation", "'SERIALIZABLE'")
		}
		s.reopen()

		s.work(script("UPDATE orders SET shipped = 1 WHERE id = {serial}", countSeats, ifRoom, addSeat), 1, messages(2*capacity))
		s.want(countSeats, capacity)

		if s.dialect == sqlstore.PostgreSQL {
			s.work(func(ctx context.Context, tx querier, m *yekbar.Message) error {
				if err := writeBack(ctx, tx, m); err != nil {
					return err
				}
				return tx.exec(ctx, "SELECT 1 / (current_setting('transaction_isolation') = 'serializable')::int")
			}, 1, messages(20))
			s.wantTaken(20)
		}
	})
}

// At their default level, MariaDB and MySQL also lock the gaps between the rows.
func TestALockingReadKeepsNewRowsAway(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		s := newSite(t, target{Driver: d.Name, DSN: d.DSN(t)})
		s.exec("CREATE TABLE tickets (id INT AUTO_INCREMENT PRIMARY KEY, seat INT, INDEX (seat))")

		const seat = "{serial} DIV 4"
		s.work(script("SELECT count(*) FROM tickets WHERE seat = "+seat+" FOR UPDATE", "below 1", "INSERT INTO tickets (seat) VALUES ("+seat+")"), 1, messages(orders))
		s.want("SELECT count(*) FROM tickets", orders/4)
	})
}
