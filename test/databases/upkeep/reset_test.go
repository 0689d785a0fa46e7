package upkeep_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// A wrapper shows nothing of its store but Unwrap.
type wrapper struct{ store any }

func (w wrapper) Unwrap() any { return w.store }

func TestReset(t *testing.T) { each(t, everywhere, testReset) }

// One server is among the short tests, because Reset has statements for PostgreSQL alone.
func TestResetOnPostgreSQL(t *testing.T) {
	t.Parallel()
	testReset(newSite(t, "pgxstore", driverOf(t, "pgxstore")))
}

func testReset(s *site) {
	s.names = schema.Names{Schema: "public", Prefix: "sa"} // the shop's own table is among them
	st := s.open()
	yekbartest.Reset(s, st) // creates the tables
	s.sell(st, "a")
	must.Succeed(s,
		st.SetPaused(s.Context(), "orders", true, yekbar.Actor{Name: "ada", Reason: "lunch"}),
		whole.Backend(st).PauseRelays(s.Context(), true),
	)
	lastEntry := s.value("SELECT MAX(id) FROM {audit_log}")

	yekbartest.Reset(s, wrapper{st})

	kept := map[string]string{schema.SchemaVersion: "1", schema.Installation: "1", schema.OutboxLanes: "64", schema.AuditLog: "1"}
	for _, table := range schema.Tables() {
		if got, want := s.value("SELECT COUNT(*) FROM {"+table+"}"), cmp.Or(kept[table], "0"); got != want {
			s.Errorf("table %s has %s rows, want %s", table, got, want)
		}
	}
	if action := s.value("SELECT action FROM {audit_log} WHERE consumer_name = '' AND id > " + lastEntry); action != audit.Reset {
		s.Errorf("the audit log has the action %s", action)
	}

	// The first sale has stayed, the order is new again, and its receipt gets another ID.
	s.order("a", "a")
	s.start(st).awaitIdle()
	s.wantTimes(2, "a")
}

func TestResetRepairsTheTables(t *testing.T) {
	each(t, everywhere, func(s *site) {
		st := s.migrate()
		s.sell(st, "a")
		s.exec("DELETE FROM {schema_version}; DELETE FROM {installation}; DROP TABLE {outbox_lanes}; DROP TABLE {results}")

		yekbartest.Reset(s, st)
		s.wantSoundTables(st)
		s.sell(st, "b")
	})
}

func TestResetMigratesOlderTables(t *testing.T) {
	each(t, everywhere, func(s *site) {
		st := s.open()
		must.Succeed(s, whole.SQLOf(st).MigrateTo(s.Context(), 4))
		yekbartest.Reset(s, st)
		must.Succeed(s, st.Check(s.Context()))
	})
}

func TestResetUnderARunningService(t *testing.T) {
	servers.Long(t)
	each(t, everywhere, func(s *site) {
		st := s.migrate()
		p := s.start(st)
		for round := 1; round <= 10; round++ {
			s.order("a", "a")
			p.awaitIdle()
			s.wantTimes(round, "a")

			for i := range 10 { // Reset meets open transactions and running calls
				s.order(fmt.Sprint(round, "-", i))
			}
			yekbartest.Reset(s, st)
		}

		p.awaitIdle()
		if effects := s.value("SELECT COUNT(*) FROM {consumers} WHERE subscription = 'effects'"); effects != "1" {
			s.Error("the running effect is not registered")
		}
		p.await("it is healthy", func() bool { return p.health() == nil })
	})
}

func TestResetWaitsForAnOpenTransaction(t *testing.T) {
	each(t, onServers, func(s *site) {
		st := s.migrate()
		tx := must.Get(s.driver.Open(s, s.dsn, false).BeginTx(s.Context(), nil))
		must.Get(tx.ExecContext(s.Context(), s.expand("INSERT INTO {processed_messages} (consumer_name, message_id, state) VALUES ('orders', 'a', 'applied')")))

		committed := make(chan error, 1)
		go func() {
			ctx, cancel := context.WithTimeout(s.Context(), 20*time.Second)
			defer cancel()
			committed <- errors.Join(drivers.Blocked(s.driver.Dialect, s.admin)(ctx, 1), tx.Commit())
		}()
		yekbartest.Reset(s, st)
		must.Succeed(s, <-committed)

		s.sell(st, "a")
	})
}
