package upkeep_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// plainStore returns a store whose pool has no guard.
func (s *site) plainStore(reason string) store {
	return sqlstore.New(s.driver.Open(s, s.dsn, false), s.driver.Dialect, sqlstore.Config{AllowUnguarded: reason})
}

func TestAdviceAboutTheGuard(t *testing.T) {
	each(t, slices.Concat(onSQLite, onMariaDB), func(s *site) {
		err := s.plainStore("").Migrate(s.Context())

		s.wantError(err, "open it with sqlstore.Open")
		s.sell(s.migrate(), "a")

		s.wantError(err, "or set Config.AllowUnguarded")
		s.sell(s.plainStore("handlers return every error"), "a", "b")
	})
}

func TestAdviceAboutTheJournalOfSQLite(t *testing.T) {
	each(t, onSQLite, func(s *site) {
		file := s.dsn
		s.dsn = ":memory:"
		s.wantError(s.open().Migrate(s.Context()), "use a database file on a local disk")
		s.dsn = file

		const advice = "open the file with journal_mode(WAL) and synchronous(FULL)"
		if len(s.complaints(s.plainStore("a test"), advice)) == 0 {
			s.Error("doctor accepts the journal")
		}
		s.dsn += "&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)"
		if left := s.complaints(s.plainStore("a test"), advice); len(left) > 0 {
			s.Error(left)
		}
		s.sell(s.migrate(), "a")
	})
}

// Only the program knows its own URL, so its workers store this warning for doctor and the overview.
func TestAdviceAboutCommitsThatAreNotDurable(t *testing.T) {
	const warning = "this program's commits are not durable"
	servers.Long(t)
	each(t, slices.Concat(onSQLite, onPostgreSQL), func(s *site) {
		s.migrate()
		risky, advice := "synchronous_commit=off", "set synchronous_commit to on, in the program's URL"
		open := s.open
		if s.dialect == schema.SQLite {
			risky, advice = "_pragma=synchronous(NORMAL)", "open the file with sqlstore.Open"
			open = func() store { return s.plainStore("a test") }
		}

		option(risky)(s)
		p := s.start(open())
		s.order("a")
		p.awaitLog(advice)
		s.awaitDoctor(warning, true)
		p.stop()

		editURL("commit=off", "commit=on")(s)
		p = s.start(s.open())
		s.order("a", "b")
		p.awaitIdle()
		s.awaitDoctor(warning, false)
		s.wantTimes(1, "a", "b")
		if strings.Contains(p.logged(), warning) {
			s.Error("the new process warns too")
		}
	})
}
