package health

import (
	"maps"
	"time"
)

// CannotHold notes that a job's message could not be stored.
func (p *Monitor) CannotHold(j Job, err error, a Activity) {
	if p.Excuses(err) {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.forgetSettled(a)
	p.byTopic["hold"], p.unheld[j], p.done = problem{err: err, at: time.Now()}, true, a.Done
}

// forgetSettled needs p.mu.
func (p *Monitor) forgetSettled(a Activity) {
	maps.DeleteFunc(p.unheld, func(j Job, _ bool) bool { return !a.Has(j) })
}
