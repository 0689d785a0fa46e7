package released

import (
	"testing"

	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// besideRelease runs a test on today's tables, in which orders and their copies keep coming. old is
// the package billing as the release builds it.
func besideRelease(t *testing.T, run func(f *firm, old string)) {
	servers.Long(t)
	t.Parallel()
	old := checkOut(t).buildService("billing", billingMain)
	onEachDatabase(t, func(t *testing.T, d drivers.Driver) { run(newFirm(t, d, schema.Version), old) })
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
	besideRelease(t, (*firm).upgradeAndRollBack)
}

func TestTheReleaseTakesOverFromAProcessThatIsKilledInACall(t *testing.T) {
	besideRelease(t, func(f *firm, old string) {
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

func TestARollingRenameOfAConsumerAndItsReversal(t *testing.T) {
	besideRelease(t, func(f *firm, old string) { f.renameAndReverse(old, &f.config.Consumer) })
}

func TestARollingRenameOfAnEffectAndItsReversal(t *testing.T) {
	besideRelease(t, func(f *firm, old string) { f.renameAndReverse(old, &f.config.Effect) })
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
	besideRelease(t, func(f *firm, old string) {
		f.restore(f.outdatedBackup(old, schema.Version))
		f.launch(current).fails(pausesEffect)
		f.wantAlarm(old, f.orders)
	})
}
