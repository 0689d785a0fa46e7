package released

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const pausesEffect = "an effect is paused until you run yekbar recover"

// onEachVersion runs a test with a new firm on each database, for backups of several versions of
// the tables. Those of version 6 have no settings.
func onEachVersion(t *testing.T, run func(f *firm, version int)) {
	for _, version := range []int{6, 11, schema.Version} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			t.Parallel()
			onEachDatabase(t, func(t *testing.T, d drivers.Driver) { run(newFirm(t, d, schema.Version), version) })
		})
	}
}

// outdatedBackup makes a backup with waiting calls, and with tables of a version. Then it
// migrates, makes these calls, and handles more orders.
func (f *firm) outdatedBackup(program string, version int) servers.Backup {
	f.Helper()
	f.leaveCallsWaiting(program)
	must.Succeed(f, whole.SQLOf(f.store).MigrateTo(f.Context(), version))
	backup := servers.Dump(f.T, f.url)
	must.Succeed(f, f.store.Migrate(f.Context()))
	p := f.launch(program).works()
	f.wantExact()
	p.stop()
	return backup
}

// wantAlarm checks that doctor reports the loss, that the effect can't be resumed, and that a
// program repeats none of the calls for the first orders.
func (f *firm) wantAlarm(program string, orders int) {
	f.Helper()
	must.Succeed(f, f.store.Migrate(f.Context()))
	if all := f.complaints(); !slices.ContainsFunc(all, func(x doctor.Finding) bool { return x.Check == doctor.CheckLoss && x.Level == doctor.Problem }) {
		f.Errorf("doctor has no problem in the check %q: %v", doctor.CheckLoss, all)
	}

	must.Succeed(f, f.store.SetPaused(f.Context(), "charge", true, someone))
	if err := f.store.SetPaused(f.Context(), "charge", false, someone); !errors.Is(err, yekbar.ErrRestoreAlarm) {
		f.Errorf("the resume of a person's pause returned %v, want ErrRestoreAlarm", err)
	}

	f.config.Consumer, f.config.NoCalls = nil, false
	f.launch(program).logs("paused").stop("paused", "restored")
	if f.number("SELECT COUNT(*) FROM {held_messages} WHERE consumer_name = 'charge' AND state = 'parked'") == 0 {
		f.Error("no call waits")
	}
	f.wantChargedOnce(orders)
}

func TestARealRestoreRaisesTheAlarmAtTheStart(t *testing.T) {
	t.Parallel()
	onEachVersion(t, func(f *firm, version int) {
		f.restore(f.outdatedBackup(current, version))
		if version < schema.Version {
			f.launch(current).fails("run yekbar migrate")
			must.Succeed(f, f.store.Migrate(f.Context()))
		}
		f.launch(current).fails(pausesEffect)
		f.wantAlarm(current, f.orders)
	})
}

func TestARealRestoreRaisesTheAlarmInARunningWorker(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	onEachVersion(t, func(f *firm, version int) {
		if f.dialect == schema.SQLite {
			f.Skip("an open file can't be replaced")
		}
		backup := f.outdatedBackup(current, version)
		charged := f.orders
		f.config.NoCalls = true
		p := f.launch(current).books()
		f.untilAcknowledged()
		p.Signal(syscall.SIGSTOP) // so that it sees no half-restored tables
		f.restore(backup)
		if p.HasEnded() {
			f.Fatal("the process has ended before the restore was complete")
		}
		p.Signal(syscall.SIGCONT)
		p.fails(pausesEffect)
		f.wantAlarm(current, charged)
	})
}

func TestALossyFailoverRaisesTheAlarm(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	f, primary, standby := withStandby(t)
	f.leaveCallsWaiting(current)
	standby.CatchUp(t)
	standby.Cut(t)
	p := f.launch(current).works()
	f.wantExact()
	must.Succeed(f, primary.Kill())
	standby.Promote(t)
	f.site = siteAt(t, f.driver, f.url)
	p.fails(pausesEffect)
	f.wantAlarm(current, f.orders)
}
