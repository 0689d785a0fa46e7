package health

import (
	"maps"
	"time"
)

// CannotHold notes that a job's message could not be stored as parked or dead.
func (m *Monitor) CannotHold(j Job, err error, a Activity) {
	if m.Excuses(err) {
		return
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.forgetSettled(a)

	m.byTopic["hold"] = problem{err: err, seenAt: time.Now()}
	m.unheld[j] = true
	m.doneAtHoldFailure = a.Done
}

// forgetSettled forgets the jobs of CannotHold that have left the worker. It needs m.mu.
func (m *Monitor) forgetSettled(a Activity) {
	maps.DeleteFunc(m.unheld, func(j Job, _ bool) bool { return !a.Has(j) })
}
