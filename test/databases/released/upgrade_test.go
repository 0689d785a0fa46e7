package released

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

var onServers = []string{"pgx", "mysql", "MySQL"}

// longOnMariaDB is for tests that sit through several waits for a lock, of a second each.
func longOnMariaDB(t *testing.T, d drivers.Driver) {
	if d.Dialect == sqlstore.MariaDB {
		servers.Long(t)
	}
}

// buildsIndex returns a part of the statement that builds the index of held_messages.
func (s *site) buildsIndex() string {
	if s.dialect == schema.MariaDB {
		return "ADD INDEX `dead`"
	}
	return "CREATE INDEX"
}

// The worker and the relay of the release run on its tables, and while these are migrated. Their user
// has no rights to newer tables. The release's program accepts the migrated tables.
func TestTheReleaseGoesOnDuringTheMigration(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	r, version := buildRelease(t), slices.Max(versions(t))
	for _, name := range append(onServers, "modernc", "pgxstore") {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := drivers.Named(t, strings.TrimSuffix(name, "store"))
			driver := d.SQL
			if name == "pgxstore" {
				driver = name
			}
			s := newSite(t, d, version)
			s.fill(10_000)
			old, user := s.oldRows(), s
			if s.dialect != schema.SQLite {
				user = s.asClerk(version)
			}

			// At its start a consumer checks the tables. So the release starts again, and then today's shop.
			for _, program := range []string{r.shop, r.shop, ""} {
				service := user.startShop(program, driver)
				s.mustGoOn(service)
				must.Succeed(s, s.store.Migrate(t.Context()))
				s.mustGoOn(service)
				must.Succeed(s, service.stop())
			}
			s.wantMigrated()
			s.wantEachStepOnce()
			equal(s, "the old claims, held messages, audit entries and outbox rows", s.oldRows(), old)
			user.wantCommandsWork(r.yekbar)
		})
	}
}

// wantCommandsWork runs some commands of a program yekbar, after the package shop has run.
func (s *site) wantCommandsWork(program string) {
	for command, want := range map[string]string{
		"migrate":                  "already",
		"doctor":                   fmt.Sprint("version ", schema.Version),
		"status":                   "shop",
		"dead list shop --limit 2": "old-",
		"audit shop --limit 1":     "night",
	} {
		out, err := exec.CommandContext(s.Context(), program, append(strings.Fields(command), "--database", s.url)...).CombinedOutput()
		// Exit status 1: something needs a person, such as the dead messages.
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 {
			err = nil
		}
		if err != nil || !strings.Contains(string(out), want) {
			s.Errorf("yekbar %s: %v, want %q in:\n%s", command, err, want, out)
		}
	}
}

// The migrations after version 4 build indexes and add columns.
func TestWorkGoesOnDuringTheMigration(t *testing.T) {
	t.Parallel()
	drivers.These(t, append(onServers, "modernc"), func(t *testing.T, d drivers.Driver) {
		longOnMariaDB(t, d)
		migrateBesideWriters(newSite(t, d, 4), 1000)
	})
}

// test/databases/BENCHMARKS.md has the longest times without a commit.
func TestWorkGoesOnWhileAMillionClaimsAreMigrated(t *testing.T) {
	servers.Long(t)
	for _, name := range append(onServers, "modernc") {
		t.Run(name, func(t *testing.T) { // one after the other, so that the gaps say something
			migrateBesideWriters(newSite(t, drivers.Named(t, name), 4), 1_000_000)
		})
	}
}

func migrateBesideWriters(s *site, claims int) {
	s.fill(claims)
	old, service := s.oldRows(), s.startWriters()
	s.mustGoOn(service)

	start := time.Now()
	free := start
	var migration *job
	// On SQLite an open transaction would itself stop the writers.
	if s.dialect == schema.SQLite {
		migration = s.start(s.store.Migrate)
	} else {
		// Each server gets the transactions in the order in which its migration meets them.
		holds := [][2]string{{writeHeld, s.buildsIndex()}, {readAudit, "ALTER TABLE"}}
		if s.dialect == schema.MariaDB {
			holds[0], holds[1] = holds[1], holds[0]
		}
		ends := []func(){s.holdOpen(holds[0][0]), s.holdOpen(holds[1][0])}
		migration = s.start(s.store.Migrate)
		for i, hold := range holds {
			s.untilWaiting(hold[1])
			s.mustGoOn(service)
			if migration.ended() {
				s.Fatalf("the migration has ended while a transaction was open: %v", migration.err)
			}
			free = time.Now()
			ends[i]()
		}
	}
	must.Succeed(s, migration.wait())
	end := time.Now()
	s.mustGoOn(service)
	must.Succeed(s, service.stop())

	s.wantMigrated()
	s.wantEachStepOnce()
	if s.dialect == schema.MariaDB { // the index dead also has parked messages; with it, a poll would lock them all
		var plan string
		must.Succeed(s, s.db.QueryRowContext(s.Context(), s.sql("EXPLAIN FORMAT=JSON SELECT * FROM {held_messages} "+
			"WHERE consumer_name = 'shop' AND state = 'parked' AND due_at <= {now} ORDER BY due_at LIMIT 10 FOR UPDATE SKIP LOCKED")).Scan(&plan))
		if !regexp.MustCompile(`"(key|index_name)": "due"`).MatchString(plan) {
			s.Errorf("the poll for due messages doesn't use the index due: %s", plan)
		}
	}
	equal(s, "the old claims, held messages, audit entries and outbox rows", s.oldRows(), old)
	for _, part := range []struct {
		name     string
		from, to time.Time
	}{{"with open transactions", start, free}, {"without", free, end}} {
		if part.from.Equal(part.to) {
			continue
		}
		gap, commits := s.longestGap(part.from, part.to)
		s.Logf("%d claims, %s: the migration ran for %v, with %d commits; longest gap %v", claims, part.name, part.to.Sub(part.from).Round(time.Millisecond), commits, gap)
	}
}

// The wrong twin: a tool executes the printed SQL as it is. The writers then stand still behind it.
func TestPlainMigrationStallsTheWork(t *testing.T) {
	t.Parallel()
	drivers.These(t, onServers, func(t *testing.T, d drivers.Driver) {
		longOnMariaDB(t, d)
		s := newSite(t, d, 4)
		service := s.startWriters()
		s.mustGoOn(service)
		statements, err := schema.Statements(s.dialect, schema.Names{}, 4, schema.Version)
		must.Succeed(s, err)
		end := s.holdOpen(writeHeld)
		migration := s.start(func(ctx context.Context) error {
			for _, text := range statements {
				if _, err := s.db.ExecContext(ctx, text); err != nil {
					return err
				}
			}
			return nil
		})
		s.untilWaiting("-- Dead messages")
		if s.goesOn(service, time.Second) {
			t.Error("the work went on, so the test of the real migration proves nothing")
		}
		end()
		must.Succeed(s, migration.wait())
		s.wantMigrated()
	})
}

// A migration is interrupted at each place where it can wait. Several processes then finish it together.
func TestInterruptedMigrationIsFinished(t *testing.T) {
	t.Parallel()
	run := func(t *testing.T, d drivers.Driver) {
		s := newSite(t, d, 4)
		s.fill(1000)
		end := s.holdOpen(writeHeld)
		first := s.start(s.store.Migrate)
		s.untilWaiting(s.buildsIndex())
		if s.dialect == schema.PostgreSQL { // as --lock-wait does it; this leaves an invalid index
			s.exec("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'CREATE INDEX%'")
		} else {
			first.cancel()
		}
		if first.wait() == nil {
			t.Fatal("the interrupted migration returned no error")
		}
		if f := s.finding("schema"); f.Level != doctor.Problem || !strings.Contains(f.Text, "have version 4") || !strings.Contains(f.Mend, "yekbar migrate") {
			t.Errorf("after the interruption doctor says: %v", f)
		}
		var all []*job
		for range 4 {
			all = append(all, s.start(s.newStore().Migrate))
		}
		s.untilWaiting(" INDEX ")
		end()
		for _, j := range all {
			must.Succeed(s, j.wait())
		}
		s.wantMigrated()
	}
	drivers.These(t, append(onServers, "pq"), run)
	t.Run("PgBouncer", func(t *testing.T) {
		servers.Long(t)
		t.Parallel()
		run(t, drivers.Named(t, "pgx").On(func(t testing.TB) string { return servers.PgBouncer(t) + "&default_query_exec_mode=exec" }))
	})
}

// With --lock-wait, the migration gives up on a transaction that stays open.
func TestMigrationGivesUp(t *testing.T) {
	t.Parallel()
	drivers.These(t, onServers, func(t *testing.T, d drivers.Driver) {
		s := newSite(t, d, 4)
		db, _, _ := whole.SQLOf(s.store).Database()
		setting := func() (value string) {
			text := map[schema.Dialect]string{schema.PostgreSQL: "SHOW lock_timeout", schema.MariaDB: "SELECT @@lock_wait_timeout"}[s.dialect]
			must.Succeed(s, db.QueryRowContext(t.Context(), text).Scan(&value))
			return value
		}
		before, end := setting(), s.holdOpen(readAudit)
		if err := s.store.Migrate(wait.WithLimit(t.Context(), time.Millisecond)); err == nil || !strings.Contains(err.Error(), "an open transaction uses the table") {
			t.Errorf("Migrate returned error %v, want one that names the open transaction", err)
		}
		end()
		if after := setting(); after != before {
			t.Errorf("the pool's connection now waits %s for locks, want %s as before", after, before)
		}
	})
}

// A user with rights to the tables of version 4 is told what to grant, and is not refused.
func TestRightsToTheNewTablesAreOptional(t *testing.T) {
	t.Parallel()
	drivers.These(t, onServers, func(t *testing.T, d drivers.Driver) {
		s := newSite(t, d, 4)
		user := s.asClerk(4)
		if s.dialect == schema.PostgreSQL {
			s.exec("CREATE TABLE yekbar.other (i INT)") // so that the GRANT names each table
		}
		paste := func(grants string) {
			t.Helper()
			s.exec(strings.Split(strings.TrimSuffix(grants, ";"), ";")...)
		}
		must.Succeed(s, s.store.Migrate(t.Context()))
		must.Succeed(s, user.store.Check(t.Context()))
		f := user.finding("rights")
		if f.Level != doctor.Warning || !strings.Contains(f.Text, schema.WorkerMinutes) || !strings.Contains(f.Text, schema.MessageLinks) {
			t.Fatalf("after the migration doctor says: %v", f)
		}
		paste(f.Mend)
		if f := user.finding("rights"); f.Level != doctor.OK {
			t.Errorf("after its GRANT doctor says: %v", f)
		}
	})
}

func TestOlderTablesAreRefused(t *testing.T) {
	t.Parallel()
	for version := 1; version < schema.Version; version++ {
		s := newSite(t, drivers.Named(t, "modernc"), version)
		admin, _ := dbadmin.Of(whole.SQLOf(s.store))
		consumer := must.Get(yekbar.NewConsumer("shop", s.store, yekbar.Ignore, yekbar.Config{}))
		_, processErr := consumer.Process(t.Context(), &yekbar.Message{ID: "m"})
		if !errors.Is(processErr, yekbar.ErrNotMigrated) || yekbar.CountsAsAttempt(processErr) {
			t.Errorf("version %d: Process returned error %v, want ErrNotMigrated and no attempt", version, processErr)
		}

		for who, said := range map[string]any{
			"a consumer": processErr,
			"the shop":   s.startShop("", s.driver.SQL).wait(),
			"a command":  admin.CheckTables(t.Context(), whole.SQLOf(s.store)),
			"doctor":     s.finding("schema").Mend,
		} {
			if !strings.Contains(fmt.Sprint(said), "run yekbar migrate") {
				t.Errorf("version %d: %s says %v, want the advice to migrate", version, who, said)
			}
		}
	}
}

// Each handler holds the table of claims. These take longer than a migration usually waits, and
// they overlap, so one of them is always open.
func TestMigrationPassesSlowHandlers(t *testing.T) {
	t.Parallel()
	drivers.These(t, onServers, func(t *testing.T, d drivers.Driver) {
		longOnMariaDB(t, d)
		s := newSite(t, d, 11)
		takes := 400 * time.Millisecond
		if s.dialect == schema.MariaDB {
			takes = 2 * time.Second
		}

		// A new transaction begins long before the previous one ends.
		begun := make(chan struct{})
		noteBegun := sync.OnceFunc(func() { close(begun) })
		load := s.start(func(ctx context.Context) error {
			var handlers sync.WaitGroup
			defer handlers.Wait()
			for wait.For(ctx, takes/4) {
				handlers.Go(func() {
					tx, err := s.db.BeginTx(ctx, nil)
					if err != nil {
						return // the load has ended
					}
					defer func() { _ = tx.Rollback() }() // it fails if the transaction has ended
					if _, err := tx.ExecContext(ctx, s.sql("SELECT 1 FROM {processed_messages}")); err == nil {
						noteBegun()
						wait.For(ctx, takes)
					}
				})
			}
			return nil
		})
		<-begun

		must.Succeed(s, s.store.Migrate(wait.WithLimit(t.Context(), 30*time.Second)), load.stop())
		s.wantMigrated()
	})
}
