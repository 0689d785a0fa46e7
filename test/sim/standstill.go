package sim

import (
	"slices"
	"strings"
	"time"
)

// noticedFreeze is the shortest freeze that a process must notice.
const noticedFreeze = 5 * time.Second

// alarms are the lines that a freeze must not cause.
var alarms = []string{
	"the broker is unavailable; the worker", "the database is unavailable; the worker", "a handler is stuck",
	"the relay lost lanes", "a call of the database failed", "a destination is unavailable",
}

// freezes has what a process knows about its freezes, and what it has logged.
type freezes struct {
	tell            func(time.Duration)
	noticed, logged int
	from, until     time.Time // of the first one; after many, a process reports outages again
}

// The following methods need the lock.

func (p *process) freeze(d time.Duration) {
	p.thaw = time.Now().Add(d)
	if d < noticedFreeze {
		return
	}

	f := &p.freezes
	f.tell(d)
	f.noticed++
	if f.noticed == 1 {
		f.from, f.until = time.Now(), p.thaw
	}
}

func (p *process) checkStoodStill(line string) {
	p.freezes.logged++
	p.checkLogged(line, p.freezes.logged <= p.freezes.noticed)
	p.occurred("a process stood still")
}

// checkNotFrozen checks an alarm. The timers of a frozen process run here, so its time limits end
// during the freeze.
func (p *process) checkNotFrozen(line string) {
	frozen := time.Now().After(p.freezes.from) && !time.Now().After(p.freezes.until)
	p.checkLogged(line, !frozen)
}

func isAlarm(line string) bool {
	return slices.ContainsFunc(alarms, func(alarm string) bool { return strings.Contains(line, alarm) })
}
