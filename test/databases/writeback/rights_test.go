package writeback_test

import (
	"context"
	"crypto/rand"
	"net/url"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// asService returns the site as a user with only the rights that the manual grants, and the right to
// call routines.
func (s *site) asService() *site {
	user := "shop_" + strings.ToLower(rand.Text()[:12])
	to := s.target
	to.Migrated = true

	var drop []string
	if s.dialect == sqlstore.PostgreSQL {
		s.exec(
			"CREATE USER "+user+" PASSWORD 'sesame'",
			"GRANT USAGE ON SCHEMA yekbar, public TO "+user,
			"GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA yekbar, public TO "+user,
		)
		drop = []string{"DROP OWNED BY " + user}
		u := must.Get(url.Parse(to.DSN))
		u.User = url.UserPassword(user, "sesame")
		to.DSN = u.String()
	} else {
		config := must.Get(mysql.ParseDSN(to.DSN))
		s.exec(
			"CREATE USER "+user+" IDENTIFIED BY 'sesame'",
			"GRANT SELECT, INSERT, UPDATE, DELETE, EXECUTE ON `"+config.DBName+"`.* TO "+user,
		)
		config.User = user
		config.Passwd = "sesame"
		to.DSN = config.FormatDSN()
	}
	s.Cleanup(func() {
		for _, statement := range append(drop, "DROP USER "+user) {
			must.Get(0, s.pool.exec(context.Background(), statement))
		}
	})

	service := &site{TB: s.TB, target: to}
	service.reopen()
	return service
}

// MariaDB and MySQL don't show this user the source of a view or a routine.
func TestTheRightsOfTheManualAreEnough(t *testing.T) {
	onServers(t, func(s *site) {
		s.exec(
			"CREATE VIEW shelf AS SELECT * FROM stock",
			s.inDialect(
				"CREATE PROCEDURE set_units(n int) LANGUAGE sql AS 'UPDATE stock SET units = n'",
				"CREATE PROCEDURE set_units(n INT) UPDATE stock SET units = n", ""),
		)

		s = s.asService()
		s.wantAllTaken("a view", "SELECT units FROM shelf", save)
		s.wantAllTaken("a procedure", find, "CALL set_units({n} - 1)")
		s.run("a look by key", func(s *site) {
			if calls := s.work(script("SELECT 1 FROM seats WHERE buyer = '{id}'", addSeat), 1, messages(orders)); calls != orders {
				s.Errorf("%d orders have needed %d calls", orders, calls)
			}
		})
	})
}

// A locking read gets only the rows that the user may update, and needs the right to update.
func TestNoLockIsAddedWhereItWouldHideRows(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		s.exec(
			"INSERT INTO stock VALUES (2, 1)",
			"ALTER TABLE stock ENABLE ROW LEVEL SECURITY",
			"CREATE POLICY read_all ON stock FOR SELECT USING (true)",
			"CREATE POLICY update_own ON stock FOR UPDATE USING (id = 1)",
			"CREATE FUNCTION sell() RETURNS int SECURITY DEFINER LANGUAGE sql AS 'UPDATE shows SET sold = sold + 1 RETURNING 1'",
		)
		service := s.asService()
		s.exec("REVOKE UPDATE ON shows FROM " + must.Get(url.Parse(service.target.DSN)).User.Username())

		const wait = "SELECT 0 FROM pg_advisory_xact_lock(7)"
		service.work(script(wait, "SELECT units FROM stock WHERE id = 2", "UPDATE stock SET units = units - {n} WHERE id = 1"), 1, messages(20))
		s.wantTaken(20)

		service.work(script(wait, "SELECT sold FROM shows", "SELECT sell()"), 1, messages(20))
		s.want("SELECT sold FROM shows", 20)
	})
}
