package upkeep_test

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

const rowsAreMissing = "rows that migrations wrote are missing"

// Truncated tables are the same as a dump of the schema only.
func TestAdviceForEmptyTablesOfEachVersion(t *testing.T) {
	for version := 1; version <= schema.Version; version++ {
		t.Run(strconv.Itoa(version), func(t *testing.T) {
			kinds := everywhere
			if version != 4 && version != schema.Version {
				servers.Long(t)
				kinds = []string{"modernc", "pgxstore", "mysql"} // the versions differ by dialect only
			}
			each(t, kinds, func(s *site) {
				st := s.open()
				must.Succeed(s, whole.SQLOf(st).MigrateTo(s.Context(), version))
				s.truncate(version)
				s.wantError(st.Check(s.Context()), "run yekbar migrate")

				// Several processes start at once.
				var starts sync.WaitGroup
				errs := make([]error, 3)
				for i := range errs {
					starts.Go(func() { errs[i] = st.Migrate(s.Context()) })
				}
				starts.Wait()
				must.Succeed(s, errs...)

				s.wantSoundTables(st)
				s.sell(st, "a", "a")
			})
		})
	}
}

func TestAdviceForOneEmptiedTable(t *testing.T) {
	const migrate, printed = "run yekbar migrate", "If nothing was restored, use yekbar recover --nothing-restored --reason TEXT, or run: "
	for _, row := range []struct {
		name   string
		on     []string
		used   bool // the shop has sold something before
		damage string
		advice string
	}{
		{"all lanes", everywhere, true, "DELETE FROM {outbox_lanes}", migrate},
		{"some lanes", everywhere, true, "DELETE FROM {outbox_lanes} WHERE lane > 3", migrate},
		{"some locks", onMariaDB, true, "DELETE FROM {outbox_locks} WHERE slot > 3", migrate},
		{"an unused installation", everywhere, false, "DELETE FROM {installation}", migrate},
		{"a used installation", everywhere, true, "DELETE FROM {installation}", printed},
		{"the version", slices.Concat(onSQLite, onPostgreSQL), true, "DELETE FROM {schema_version}", printed},
		{"the version, where migrations repeat", onMariaDB, true, "DELETE FROM {schema_version}", migrate},
		{"the version's table", everywhere, true, "DROP TABLE {schema_version}", printed},
		{"unused tables", everywhere, false, "DROP TABLE {schema_version}; DROP TABLE {outbox_lanes}; DROP TABLE {audit_log}", migrate},
		{"the version, beside an unknown column", slices.Concat(onSQLite, onPostgreSQL), false,
			"DELETE FROM {schema_version}; ALTER TABLE {consumers} ADD COLUMN team TEXT", "If the column is your own, run: "},
	} {
		t.Run(row.name, func(t *testing.T) {
			each(t, row.on, func(s *site) {
				if st := s.migrate(); row.used {
					s.sell(st, "a")
				}
				s.exec(row.damage)

				st := s.open()
				if row.advice != migrate {
					_ = st.Migrate(s.Context()) // it must leave the decision to a person
				}
				said := strings.Join(s.complaints(st, rowsAreMissing), "\n")
				if !strings.Contains(said, row.advice) {
					s.Fatalf("doctor says %q, want %q", said, row.advice)
				}

				if row.advice == migrate {
					s.migrate()
				} else {
					s.runPrintedSQL(said)
				}
				s.wantSoundTables(st)
				s.sell(st, "a", "b")
			})
		})
	}
}

// A dump loads the tables in the order of their names. No process may start without the claims.
func TestAdviceDuringARestore(t *testing.T) {
	each(t, everywhere, func(s *site) {
		s.sell(s.migrate(), "a")
		if s.dialect == schema.MariaDB {
			s.exec("SET sql_mode = 'STRICT_TRANS_TABLES'") // otherwise MySQL 8.0.19 refuses to copy the defaults of times
		}
		dumped := []string{schema.Consumers, schema.Installation, schema.OutboxLanes, schema.ProcessedMessages, schema.SchemaVersion}
		for _, table := range dumped {
			s.exec("CREATE TABLE dump_" + table + " AS SELECT * FROM {" + table + "}")
		}
		s.truncate(schema.Version)

		st := s.open()
		for i, table := range dumped {
			if s.dialect == schema.MariaDB && table == schema.SchemaVersion {
				break // the claims are complete, and released versions start here, so Migrate must succeed
			}
			if i > 0 {
				s.wantError(st.Migrate(s.Context()), "a restore may be incomplete: finish or repeat it")
				s.wantError(st.Check(s.Context()), "a restore may be incomplete")
			}
			s.exec("INSERT INTO {" + table + "} SELECT * FROM dump_" + table) // fails if Migrate has added rows
		}

		s.migrate()
		if s.dialect == schema.PostgreSQL {
			s.wantDoctorToSeeACopy()
			s.setPauseAll(false)
		}
		s.sell(st, "a", "b")
	})
}

// Yekbar's tables are still empty while psql loads a large table of the shop.
func TestAdviceWhileAnotherTableIsLoaded(t *testing.T) {
	each(t, onPostgreSQL, func(s *site) {
		st := s.migrate()
		s.truncate(schema.Version)

		psql, err := pgconn.Connect(s.Context(), s.dsn+"&application_name=psql")
		must.Succeed(s, err)
		_, err = psql.CopyFrom(s.Context(), strings.NewReader("old\n"), "COPY public.sales (what) FROM stdin;")
		must.Succeed(s, err)
		s.wantError(st.Migrate(s.Context()), "wait until it has finished")

		must.Succeed(s, psql.Close(s.Context()))
		await.Success(s, func() error { return st.Migrate(s.Context()) })
		s.sell(st, "a")
	})
}

func TestAdviceOfARelayWithoutLanes(t *testing.T) {
	const advice = "lanes of the outbox are missing: run yekbar migrate"
	each(t, everywhere, func(s *site) {
		p := s.start(s.migrate())
		s.order("a")
		p.awaitIdle()

		s.exec("DELETE FROM {outbox_lanes}")
		p.awaitLog(advice)
		s.wantError(p.health(), advice)
		s.order("b")

		s.migrate()
		p.awaitIdle()
		p.await("it is healthy", func() bool { return p.health() == nil })
		s.wantTimes(1, "a", "b")
		if n := strings.Count(p.logged(), advice); n != 1 {
			s.Errorf("the relay has said it %d times", n)
		}
	})
}

// The rows that an idle service writes meanwhile are no sign of a restore.
func TestAdviceForTablesTruncatedUnderAService(t *testing.T) {
	servers.Long(t)
	each(t, everywhere, func(s *site) {
		p := s.start(s.migrate())
		p.await("both workers have started", func() bool {
			return strings.Contains(p.logged(), "msg=consuming") && strings.Contains(p.logged(), "performing effects")
		})

		s.truncate(schema.Version)
		p.awaitLog("run yekbar migrate")
		s.migrate()

		s.order("a", "a")
		p.awaitIdle()
		s.wantTimes(1, "a")
	})
}

// The start is not refused, because only the outbox and effects need the installation.
func TestAdviceOfAHandlerWithoutTheInstallation(t *testing.T) {
	servers.Long(t)
	each(t, everywhere, func(s *site) {
		s.sell(s.migrate(), "a")
		s.exec("DELETE FROM {installation}")

		st := s.migrate()
		p := s.start(st)
		s.order("b")
		p.awaitLog("table installation is empty")
		if failed := s.value("SELECT COUNT(*) FROM {attempts} WHERE failed > 0"); failed != "0" {
			s.Error("the order is blamed")
		}

		s.runPrintedSQL(strings.Join(s.complaints(st, rowsAreMissing), "\n"))
		p.awaitIdle()
		s.wantTimes(1, "a", "b")
	})
}

func TestNewLanesStayPaused(t *testing.T) {
	each(t, everywhere, func(s *site) {
		st := s.migrate()
		must.Succeed(s, recovery.PauseAll.Write(s.Context(), whole.Backend(st), recovery.State{Stage: recovery.Begun}, yekbar.Actor{Name: "ada", Reason: "staging"}))
		s.exec("DELETE FROM {outbox_lanes}")
		s.migrate()

		got, err := whole.Backend(st).OutboxQueue().Lease(s.Context(), "relay", nil, time.Millisecond)
		if err != nil || len(got.Lanes) > 0 || got.Missing > 0 {
			s.Errorf("a relay got %+v, %v", got, err)
		}
	})
}

func TestAMissingLockIsAdded(t *testing.T) {
	each(t, onMariaDB, func(s *site) {
		st := s.migrate()
		s.exec("DELETE FROM {outbox_locks}")
		s.sell(st, "a")
		if locks := s.value("SELECT COUNT(*) FROM {outbox_locks}"); locks != "1" {
			s.Errorf("%s rows were locked, want 1", locks)
		}
	})
}

func TestDamagedTablesCanBeDropped(t *testing.T) {
	each(t, everywhere, func(s *site) {
		for i, damage := range []string{"DELETE FROM {schema_version}", "DROP TABLE {audit_log}; DROP TABLE {outbox_lanes}"} {
			st := s.migrate()
			s.sell(st, strconv.Itoa(i))
			s.exec(damage)

			must.Succeed(s, whole.SQLOf(st).MigrateTo(s.Context(), 0))
			s.wantError(st.Check(s.Context()), "there are none")
			s.broker = membroker.New(membroker.Config{})
		}
	})
}

// Another branch has a newer Yekbar, whose migration has only added things.
func TestTablesOfANewerRelease(t *testing.T) {
	each(t, everywhere, func(s *site) {
		s.migrate()
		s.exec("ALTER TABLE {results} ADD COLUMN later TEXT; UPDATE {schema_version} SET version = 99; DELETE FROM {outbox_lanes}")
		st := s.migrate()
		s.sell(st, "a")

		yekbartest.Reset(s, st)
		s.sell(st, "b")
		if version := s.value("SELECT version FROM {schema_version}"); version != "99" {
			s.Errorf("the version is %s", version)
		}
	})
}
