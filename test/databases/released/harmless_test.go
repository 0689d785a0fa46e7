package released

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// Each of these events changes something that a restore changes too, but loses nothing.
// So none may stop a worker, pause an effect, or cause a warning. alarm_test.go has the twin.

// outageTexts are in the lines that a worker logs while its database is away.
var outageTexts = []string{"unavailable"}

// whileOff has an event happen between two runs of the service. Orders and calls wait meanwhile.
func (f *firm) whileOff(event func()) {
	f.Helper()
	f.leaveCallsWaiting(current)
	f.trickle()
	event()
	f.finish(f.launch(current).works())
}

// leaveCallsWaiting runs the service, and then its consumer alone.
func (f *firm) leaveCallsWaiting(program string) {
	f.Helper()
	f.launch(program).works().stop()
	f.config.NoCalls = true
	p := f.launch(program).books()
	f.untilAcknowledged()
	p.stop()
	f.config.NoCalls = false
}

// whileRunning has an event take the database away from a process. That one must go on, and
// the next one must start.
func (f *firm) whileRunning(event func()) {
	f.Helper()
	p := f.launch(current).works()
	f.wantExact() // a call that the event interrupts would rightly need a person
	event()
	f.site = siteAt(f.T, f.driver, f.url)
	p.works().stop(outageTexts...)
	f.finish(f.launch(current).works())
}

func TestARestartIsHarmless(t *testing.T) {
	t.Parallel()
	onEachDatabase(t, func(t *testing.T, d drivers.Driver) { newFirm(t, d, schema.Version).whileOff(func() {}) })
}

// The killed process has acknowledged messages after its last stored position.
func TestAKillIsHarmless(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	onEachDatabase(t, func(t *testing.T, d drivers.Driver) {
		f := newFirm(t, d, schema.Version)
		f.whileOff(func() {
			p := f.launch(current).works()
			f.wantExact()
			must.Succeed(f, p.Kill())
			p.fails("")
		})
	})
}

func TestACrashOfTheDatabaseIsHarmless(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	drivers.These(t, []string{"pgx", "mysql"}, func(t *testing.T, d drivers.Driver) {
		server := d.Start(t, servers.Options{})
		f := newFirm(t, d.On(server.NewDatabase), schema.Version)
		f.whileRunning(func() {
			must.Succeed(f, server.Kill())
			f.trickle()
			must.Succeed(f, server.Restart())
		})
	})
}

func TestANightSwitchedOffIsHarmless(t *testing.T) {
	t.Parallel()
	onEachDatabase(t, func(t *testing.T, d drivers.Driver) {
		f := newFirm(t, d, schema.Version)
		f.whileOff(func() { f.age(14) })
	})
}

var timeColumn = regexp.MustCompile(`(_at|_until|watermark|^first_seen|^minute)$`)

// age moves the times in all columns back.
func (s *site) age(hours int) {
	s.Helper()
	earlier := map[schema.Dialect]string{
		schema.PostgreSQL: "%s - interval '%d hours'",
		schema.MariaDB:    "%s - INTERVAL %d HOUR",
		schema.SQLite:     "strftime('%%Y-%%m-%%dT%%H:%%M:%%fZ', %s, '-%d hours')",
	}[s.dialect]
	tables, err := tablerepair.ColumnsAt(s.dialect, schema.Version)
	must.Succeed(s, err)
	for table, columns := range tables {
		for _, column := range columns {
			if timeColumn.MatchString(column) {
				s.exec("UPDATE {" + table + "} SET " + column + " = " + fmt.Sprintf(earlier, column, hours))
			}
		}
	}
}

// withStandby returns a firm whose URL names a primary and its standby.
func withStandby(t *testing.T) (*firm, *servers.Server, *servers.Standby) {
	primary := servers.StartPostgreSQL(t, servers.Options{})
	standby := servers.StartPostgreSQLStandby(t, primary, servers.Options{})
	second, err := url.Parse(standby.URL())
	if err != nil {
		t.Fatal(err)
	}
	both := func(t testing.TB) string {
		return strings.Replace(primary.NewDatabase(t), "/yekbar_", ","+second.Host+"/yekbar_", 1) + "&target_session_attrs=read-write"
	}
	return newFirm(t, drivers.Named(t, "pgx").On(both), schema.Version), primary, standby
}

func TestALosslessFailoverIsHarmless(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	f, primary, standby := withStandby(t)
	f.whileRunning(func() {
		standby.CatchUp(t)
		must.Succeed(f, primary.Kill())
		f.trickle()
		standby.Promote(t)
	})
}

func TestPgUpgradeIsHarmless(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	old := servers.StartPostgreSQL(t, servers.Options{Version: servers.Oldest})
	f := newFirm(t, drivers.Named(t, "pgx").On(old.NewDatabase), schema.Version)
	before := f.number("SHOW server_version_num")
	f.whileRunning(func() { servers.UpgradePostgreSQL(t, old) })
	if after := f.number("SHOW server_version_num"); after <= before {
		t.Errorf("the server's version went from %d to %d", before, after)
	}
}

// On PostgreSQL, a person must say that the copy is no restore. The other databases can't tell.
func TestAMoveByDumpIsHarmless(t *testing.T) {
	t.Parallel()
	onEachDatabase(t, func(t *testing.T, d drivers.Driver) {
		f := newFirm(t, d, schema.Version)
		if d.Start != nil && !testing.Short() { // also to another server
			d = d.On(d.Start(t, servers.Options{}).NewDatabase)
		}
		f.whileOff(func() {
			backup := servers.Dump(t, f.url)
			f.site = siteAt(t, d, "")
			f.restore(backup)
			if f.dialect == schema.PostgreSQL {
				resume := must.Get(must.Get(operate.New(f.store)).PlanPauseAll(t.Context(), false))
				must.Get(resume.Apply(t.Context(), yekbar.Actor{Name: "ada", Reason: "the database has moved"}))
			}
		})
	})
}

// restore replaces the database, and connects again.
func (s *site) restore(backup servers.Backup) {
	s.Helper()
	ofStore, _, _ := whole.SQLOf(s.store).Database()
	must.Succeed(s, errors.Join(s.db.Close(), ofStore.Close()))
	backup.Restore(s.T, s.url)
	s.db, s.store = s.driver.Open(s.T, s.dsn, true), s.newStore()
}

// The new consumer is in another program. It has a durable of its own, and reads the stream from its beginning.
func TestANewConsumerIsHarmless(t *testing.T) {
	t.Parallel()
	onEachDatabase(t, func(t *testing.T, d drivers.Driver) {
		f := newFirm(t, d, schema.Version)
		first, before := f.launch(current).works(), f.config
		must.Succeed(t, whole.Backend(f.store).ChangeSettings(t.Context(), before.Consumer[0], func(s *settings.Settings, _ time.Time) {
			s.Program = "example.com/billing"
		}))
		mails := httptest.NewServer(&provider{calls: map[string]int{}})
		defer mails.Close()
		f.config.Consumer, f.config.Effect, f.config.Provider = []string{"mailing"}, []string{"mail"}, mails.URL
		f.config.Source = strings.Replace(before.Source, "/orders?", "/mails?", 1)
		second := f.launch(current)
		f.untilNumber(f.orders, "SELECT COUNT(*) FROM {processed_messages} WHERE consumer_name = 'mail' AND state = 'applied'")
		f.exec(fmt.Sprintf("DELETE FROM booked WHERE pid = %d", second.PID()))
		f.config = before
		f.finish(first)
		second.stop()
	})
}
