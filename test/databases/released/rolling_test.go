package released

import (
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// besideRelease runs a test in which orders and their copies keep coming. old is the package
// billing as the released commit builds it.
func besideRelease(t *testing.T, commit string, run func(f *firm, old string)) {
	servers.Long(t)
	t.Parallel()
	old := checkOut(t, commit).buildService("billing", billingMain)
	onEachVersion(t, func(f *firm) { run(f, old) })
}

// roll starts a program beside a process, and stops that one when both have worked.
func (f *firm) roll(from *process, to string) *process {
	f.Helper()
	next := f.launch(to).works()
	from.works().stop()
	return next.works()
}

// upgradeAndRollBack goes from an old program to the current one, back, and forward again.
func (f *firm) upgradeAndRollBack(old string) {
	p := f.launch(old).works()
	for _, program := range []string{current, old, current} {
		p = f.roll(p, program)
	}
	f.finish(p)
}

func TestARollingUpgradeAndItsRollbackAreHarmless(t *testing.T) {
	t.Parallel()
	for _, commit := range []string{"c8e3f5d", "f734c3b5", "d833b7bc"} {
		t.Run(commit, func(t *testing.T) { besideRelease(t, commit, (*firm).upgradeAndRollBack) })
	}
}

// The release knows neither the short leases of effects nor their renewal.
func TestTheReleaseTakesOverFromAProcessThatIsKilledInACall(t *testing.T) {
	besideRelease(t, "c8e3f5d", func(f *firm, old string) {
		earlier, later := f.launch(old).works(), f.launch(current).works()
		f.provider.victim.Store(later)
		earlier.until("outlive the other process", later.HasEnded)
		earlier.works()
		f.wantExact()
		if all, unknown := f.number("SELECT COUNT(*) FROM {held_messages}"), f.number("SELECT COUNT(*) FROM {held_messages} WHERE reason = 'unknown'"); all != 1 || unknown != 1 {
			f.Errorf("%d messages are dead, %d of them as unknown; want only the interrupted call", all, unknown)
		}
	})
}

func TestBothReleasesWorkWhileTheTablesGoUpAndDown(t *testing.T) {
	besideRelease(t, "c8e3f5d", func(f *firm, old string) {
		earlier, later := f.launch(old).works(), f.launch(current).works()
		for _, version := range []int{7, 6, 7} {
			must.Succeed(f, f.store.MigrateTo(f.Context(), version))
			earlier.works()
			later = f.roll(later, current)
		}
		earlier.stop()
		f.finish(later)
	})
}

func TestARollingRenameOfAConsumerAndItsReversal(t *testing.T) {
	besideRelease(t, "c8e3f5d", func(f *firm, old string) { f.renameAndReverse(old, &f.config.Consumer) })
}

func TestARollingRenameOfAnEffectAndItsReversal(t *testing.T) {
	besideRelease(t, "c8e3f5d", func(f *firm, old string) { f.renameAndReverse(old, &f.config.Effect) })
}

// renameAndReverse changes names, which is a field of the firm's configuration.
func (f *firm) renameAndReverse(old string, names *[]string) {
	p, first := f.launch(old).works(), (*names)[0]
	rename := func(from, to string) {
		*names = []string{to, from}
		next := f.launch(current).logs("waits until those with its former name have stopped")
		p.works().works().stop()
		p = next.works()
		f.wantExact()
		*names = []string{first}
	}
	rename(first, "renamed")
	f.launch(old).fails("renamed")
	rename("renamed", first)
	f.finish(f.roll(p, old))
}

func TestTheAlarmPausesAnEffectOfTheRelease(t *testing.T) {
	besideRelease(t, "c8e3f5d", func(f *firm, old string) {
		f.restore(f.outdatedBackup(old))
		f.launch(current).fails(pausesEffect)
		f.wantAlarm(old, f.orders)
	})
}
