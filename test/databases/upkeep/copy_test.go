package upkeep_test

import (
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// A database that was loaded from a dump pauses effects and relays. Other events that move or
// rewrite the tables must not.

// onPgx returns a site with pgxstore in a database.
func onPgx(t *testing.T, database func(testing.TB) string) *site {
	return newSite(t, "pgxstore", driverOf(t, "pgxstore").On(database))
}

// another returns a mailer in an empty database of the same server.
func (s *site) another() *mailer { return &mailer{site: newSite(s.T, s.kind, s.driver)} }

// dump runs pg_dump for Yekbar's tables, and returns the file.
func (s *site) dump(flags ...string) string {
	file := filepath.Join(s.TempDir(), "dump")
	servers.RunPostgreSQLClient(s, s.dsn, "pg_dump", append(flags, "--no-sync", "--exclude-table=sales", "--file="+file)...)
	return file
}

// load loads a dump in the plain format.
func (s *site) load(file string) {
	servers.RunPostgreSQLClient(s, s.dsn, "psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1", "--single-transaction", "--file="+file)
}

// copy returns a mailer in a new database, which has loaded a dump of this one.
func (s *site) copy() *mailer {
	m := s.another()
	m.load(s.dump())
	return m
}

func TestALoadedDumpSendsNothingUntilAllIsResumed(t *testing.T) {
	t.Parallel()
	original := withTenWaiting(newSite(t, "pgxstore", driverOf(t, "pgxstore")))
	staging := original.copy()
	original.wantNoPause()

	// The dump knows no effect yet. Migrate is the first step of many services.
	staging.migrate()
	staging.wantDoctorToSeeACopy()
	first, _ := staging.run()
	second, _ := staging.run()
	senders := slices.Concat(first, second)
	staging.wantStopped(senders, recovery.CopyMend)

	staging.setPauseAll(false)
	staging.wantTenSent(senders)
}

func (s *site) wantDoctorToSeeACopy() {
	s.Helper()
	if s.complaints(s.open(), recovery.CopyText+"\n"+recovery.CopyMend) == nil {
		s.Errorf("doctor says only %q", s.complaints(s.open(), ""))
	}
}

func TestEachKindOfDumpPauses(t *testing.T) {
	t.Parallel()
	for name, load := range map[string]func(original *mailer) *mailer{
		"the custom format": func(original *mailer) *mailer {
			m := original.another()
			servers.RunPostgreSQLClient(m, m.dsn, "pg_restore", "--jobs=2", original.dump("--format=custom"))
			return m
		},
		"a restore in place": func(m *mailer) *mailer {
			m.load(m.dump("--clean"))
			return m
		},
		"only the data, in place": func(m *mailer) *mailer {
			m.exec("VACUUM FULL")
			file := m.dump("--data-only")
			m.truncate(schema.Version)
			m.load(file)
			return m
		},
		"only the data, after a rewrite and Migrate": func(m *mailer) *mailer {
			m.exec(rewriteInstallation)
			m.migrate()
			file := m.dump("--data-only", "--inserts")
			m.truncate(schema.Version)
			m.load(file)
			return m
		},
		"a copy of a paused copy": func(original *mailer) *mailer { return original.copy().copy() },
		"a copy of a resumed copy": func(original *mailer) *mailer {
			first := original.copy()
			first.setPauseAll(false)
			return first.copy()
		},
		"a dump during the pause of everything": func(original *mailer) *mailer {
			original.setPauseAll(true)
			return original.copy()
		},
		"a dump of tables that began as a dump of the schema": func(original *mailer) *mailer {
			m := original.another()
			m.load(original.dump("--schema-only"))
			return withTenWaiting(m.site).copy()
		},
		"the rights of the manual": func(original *mailer) *mailer {
			m := original.copy()
			asClerk("ALL RIGHTS")(m.site)
			return m
		},
	} {
		t.Run(name, func(t *testing.T) {
			each(t, onPostgreSQL, func(s *site) {
				m := load(withTenWaiting(s))
				m.migrate()
				m.wantPaused()
				m.setPauseAll(false)
				m.wantNoPause()
			})
		})
	}
}

func TestALoadedDumpPausesBehindPgBouncer(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	pooled := func(t testing.TB) string { return servers.PgBouncer(t) + "&default_query_exec_mode=exec" }
	m := withTenWaiting(onPgx(t, pooled)).copy()
	m.wantPaused()
	m.setPauseAll(false)
	m.wantNoPause()
}

// Two new servers give a loaded dump the same OIDs, and its rows the same xmin.
func TestACopyOfACopyPausesOnAnEqualServer(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	servers.ShareSlot(t)
	m := withTenWaiting(newSite(t, "pgxstore", driverOf(t, "pgxstore")))

	var places []string
	for range 2 {
		file := m.dump("--no-owner")
		sameBroker := m.broker // with another one, the relay would be refused
		m = &mailer{site: onPgx(t, servers.StartPostgreSQL(t, servers.Options{}).NewDatabase)}
		m.broker = sameBroker
		m.load(file)
		places = append(places, m.value("SELECT tableoid::text FROM {installation}"))
		m.wantPaused()
		m.setPauseAll(false)
	}
	if places[0] != places[1] {
		t.Errorf("the tables have the OIDs %v, so this test shows nothing", places)
	}
}

func TestADumpUnderRunningProcessesPauses(t *testing.T) {
	each(t, onPostgreSQL, func(s *site) {
		file := withTenWaiting(s).dump("--format=custom")
		staging := s.another()
		staging.migrate()
		senders, _ := staging.run()

		servers.RunPostgreSQLClient(s, staging.dsn, "pg_restore", "--clean", "--single-transaction", file)
		staging.wantStopped(senders, recovery.CopyMend)
		staging.setPauseAll(false)
		staging.wantTenSent(senders)
	})
}

// A dump of the data brings the waiting work before the row that shows the copy.
func TestNothingIsSentWhileADumpIsLoading(t *testing.T) {
	each(t, onPostgreSQL, func(s *site) {
		withTenWaiting(s)
		staging := s.another()
		staging.migrate()
		senders, _ := staging.run()

		staging.exec("TRUNCATE {installation}")
		staging.load(s.dump("--data-only", "--table=yekbar.(held|processed|outbox)_messages"))
		staging.wantStopped(senders, "table installation is empty")

		staging.load(s.dump("--data-only", "--table=yekbar.installation"))
		staging.exec("UPDATE {held_messages} SET due_at = now()") // their leases end
		staging.wantStopped(senders, recovery.CopyMend)
		staging.setPauseAll(false)
		staging.wantTenSent(senders)
	})
}

func TestAMoveByLogicalReplicationPauses(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartPostgreSQL(t, servers.Options{Settings: map[string]string{"wal_level": "logical"}})
	old := withTenWaiting(onPgx(t, server.NewDatabase))
	old.exec("CREATE PUBLICATION everything FOR ALL TABLES; SELECT pg_create_logical_replication_slot('move', 'pgoutput')")

	m := old.another()
	m.load(old.dump("--schema-only", "--no-publications"))
	m.exec("CREATE SUBSCRIPTION move CONNECTION '" + old.dsn + "' PUBLICATION everything WITH (create_slot = false)")
	await.True(t, time.Minute, "all tables are copied", func() bool {
		return m.value("SELECT count(*) FROM pg_subscription_rel WHERE srsubstate <> 'r'") == "0"
	})
	m.exec("DROP SUBSCRIPTION move")
	m.runPrintedSQL(m.wantError(m.open().Check(t.Context()), "setval"))

	m.wantPaused()
	m.setPauseAll(false)
	m.wantNoPause()
	old.wantNoPause()
}

// rewriteInstallation gives the row another xmin, as pg_repack does.
const rewriteInstallation = "ALTER TABLE {installation} ALTER COLUMN id TYPE text COLLATE \"C\" USING id || ''"

func TestUpkeepPausesNothing(t *testing.T) {
	t.Parallel()
	startAfresh := func(reset step) func(*mailer) {
		return func(m *mailer) {
			reset(m.site)
			m.migrate()
			m.planTen()
		}
	}

	for name, event := range map[string]func(*mailer){
		"VACUUM": func(m *mailer) {
			m.exec("VACUUM FREEZE {installation}; VACUUM FULL; CLUSTER {installation} USING installation_pkey; REINDEX SCHEMA yekbar")
		},
		"a rewrite": func(m *mailer) { m.exec(rewriteInstallation) },
		"new owner and rights": func(m *mailer) {
			asClerk("ALL RIGHTS; ALTER TABLE {installation} OWNER TO CLERK")(m.site)
		},
		"the upgrade from version 11": func(m *mailer) {
			migrateTo(11)(m.site)
			m.migrate()
		},
		"a migration by a tool that commits each statement": func(m *mailer) {
			migrateTo(11)(m.site)
			for _, statement := range must.Get(schema.Statements(m.dialect, m.names, 11, schema.Version)) {
				must.Get(m.admin.ExecContext(m.Context(), statement))
			}
			m.copy().wantPaused()
		},
		"TRUNCATE and Migrate": startAfresh(func(s *site) { s.truncate(schema.Version) }),
		"new tables":           startAfresh(migrateTo(0)),
		"yekbartest.Reset":     startAfresh(func(s *site) { yekbartest.Reset(s, s.open()) }),
		"a dump of the schema": startAfresh(func(s *site) { s.load(s.dump("--clean", "--schema-only")) }),
		"yekbartest.Reset in a copy": startAfresh(func(s *site) {
			s.load(s.dump("--clean"))
			yekbartest.Reset(s, s.open())
		}),
	} {
		t.Run(name, func(t *testing.T) {
			each(t, []string{"pgxstore"}, func(s *site) {
				m := withTenWaiting(s)
				event(m)
				m.wantNoPause()
			})
		})
	}
}

// A relay needs no right to the table installation, and neither does Migrate on current tables.
func TestAUserWhoMayNotReadTheSignIsNotStopped(t *testing.T) {
	each(t, onPostgreSQL, func(s *site) {
		m := withTenWaiting(s)
		allRightsButTo(schema.Installation)(s)
		m.migrate()
		m.wantNoPause()
	})
}

// at points the site at another database.
func (s *site) at(dsn string) {
	must.Succeed(s, s.admin.Close())
	s.dsn = dsn
	s.admin = s.driver.Open(s, dsn, false)
}

func TestATemplatePausesNothing(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartPostgreSQL(t, servers.Options{})
	m := withTenWaiting(onPgx(t, server.NewDatabase))
	database := must.Get(url.Parse(m.dsn))
	template := strings.TrimPrefix(database.Path, "/")

	m.at(server.URL())
	m.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '" + template + "'; CREATE DATABASE made TEMPLATE " + template)
	database.Path = "/made"
	m.at(database.String())
	m.wantOnlyADumpPaused()
}

// wantOnlyADumpPaused also shows that the tables have kept their sign.
func (m *mailer) wantOnlyADumpPaused() {
	m.Helper()
	file := m.dump("--clean")
	m.wantNoPause()

	m.load(file)
	m.wantDoctorToSeeACopy()
}

func TestAPromotedStandbyPausesNothing(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	primary := servers.StartPostgreSQL(t, servers.Options{})
	standby := servers.StartPostgreSQLStandby(t, primary, servers.Options{})
	m := withTenWaiting(onPgx(t, primary.NewDatabase))

	standby.CatchUp(t)
	must.Succeed(t, primary.Kill())
	standby.Promote(t)
	m.at(standby.Database(t, m.dsn))
	m.wantOnlyADumpPaused()
}

func TestPgUpgradePausesNothing(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	old := servers.StartPostgreSQL(t, servers.Options{Version: servers.Oldest})
	m := withTenWaiting(onPgx(t, old.NewDatabase))
	m.exec("VACUUM FULL")
	before := m.value("SHOW server_version_num")

	servers.UpgradePostgreSQL(t, old)
	m.at(m.dsn)
	if after := m.value("SHOW server_version_num"); after <= before {
		t.Errorf("the server's version went from %s to %s", before, after)
	}
	m.wantOnlyADumpPaused()
}
