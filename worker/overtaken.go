package worker

import (
	"sync"
	"time"
)

// An effect is overtaken if it has failed, and an attempt that began later has succeeded. The
// destination works for others then, so this effect's failures are its own. A success that was
// already on its way proves nothing: the API key may have expired just behind it.
type overtaking struct {
	mu        sync.Mutex
	failedAt  map[string]time.Time // the first failure of each effect
	lastBegan time.Time            // of the attempts that have succeeded
}

func (o *overtaking) succeeded(id string, began time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.failedAt, id)
	if began.After(o.lastBegan) {
		o.lastBegan = began
	}
}

// failed notes a failure, and reports whether the effect was overtaken before.
func (o *overtaking) failed(id string, first bool) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if at, ok := o.failedAt[id]; ok && !first {
		return o.lastBegan.After(at)
	}
	if o.failedAt == nil || len(o.failedAt) >= longestBurst {
		o.failedAt = map[string]time.Time{}
	}
	o.failedAt[id] = time.Now()
	return false
}

// addEffectEvidence adds the facts that only effects have.
func (w *Worker) addEffectEvidence(e *evidence, j *job, err error) {
	if !w.performsEffects() || w.broken.isPaused() || !blame(err, *e).inARow {
		return
	}
	e.repeated = len(j.failures.Errors) > 0
	// Without a FailureLimit, the user wants every failure to count.
	e.overtaken = w.effects.overtaking.failed(j.id(), !e.repeated) || w.config.FailureLimit < 1
}
