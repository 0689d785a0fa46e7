package upkeep_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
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

func TestAdviceAboutWritesThroughThePool(t *testing.T) {
	each(t, slices.Concat(onPostgreSQL, onMariaDB), func(s *site) {
		s.migrate()
		db := s.driver.Open(s, s.dsn, true)
		process := func(over *sql.DB, h yekbar.Handler[*sql.Tx]) error {
			consumer, err := yekbar.NewConsumer("notes", sqlstore.New(over, s.driver.Dialect, sqlstore.Config{}), h, yekbar.Config{})
			if err == nil {
				_, err = consumer.Process(s.Context(), &yekbar.Message{ID: rand.Text()})
			}
			return err
		}
		const write = "DELETE FROM sales"
		onPool := func(ctx context.Context, _ *sql.Tx, _ *yekbar.Message) error {
			_, err := db.ExecContext(ctx, write)
			return err
		}

		s.wantError(process(s.admin, onPool), "open it with sqlstore.Open")
		err := process(db, onPool)

		s.wantError(err, "use the transaction that it gets")
		must.Succeed(s, process(db, func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
			_, err := tx.ExecContext(ctx, write)
			return err
		}))

		s.wantError(err, "or pass yekbar.Outside(ctx)")
		must.Succeed(s, process(db, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
			return onPool(yekbar.Outside(ctx), tx, m)
		}))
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
func TestAdviceAboutCommitsThatSkipTheStandby(t *testing.T) {
	const warning = "this program's commits don't wait for the synchronous standby"
	servers.Long(t)
	t.Parallel()
	primary := servers.StartPostgreSQL(t, servers.Options{Settings: map[string]string{"synchronous_commit": "on"}})
	servers.StartPostgreSQLStandby(t, primary, servers.Options{})
	s := newSite(t, "pgxstore", driverOf(t, "pgxstore").On(primary.NewDatabase))
	s.migrate()
	setSystem("synchronous_standby_names = '*'")(s)

	option("synchronous_commit=local")(s)
	p := s.start(s.open())
	s.order("a")
	p.awaitLog("set synchronous_commit to on, in the program's URL")
	s.awaitDoctor(warning, true)
	p.stop()

	editURL("commit=local", "commit=on")(s)
	p = s.start(s.open())
	s.order("a", "b")
	p.awaitIdle()
	s.awaitDoctor(warning, false)
	s.wantTimes(1, "a", "b")
	if strings.Contains(p.logged(), warning) {
		s.Error("the new process warns too")
	}
}
