package failures

import (
	"sync"
	"time"
)

// maxFailedEffects is how many effects Overtaking remembers. Then it starts anew.
const maxFailedEffects = 5000

// Overtaking finds the effects that fail while their destination works for others. Such failures
// are the effect's own fault.
//
// An effect is overtaken if it has failed, and an attempt that began later has succeeded. A success
// that was already on its way proves nothing: the API key may have expired just behind it.
type Overtaking struct {
	mu           sync.Mutex
	failedAt     map[string]time.Time // the first failure of each effect
	failedSince  map[string]int       // how often each effect has failed since it was overtaken
	successBegan time.Time            // the latest beginning of an attempt that has succeeded
}

// Succeeded notes the success of an effect, and when its attempt began.
func (o *Overtaking) Succeeded(id string, began time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()

	delete(o.failedAt, id)
	delete(o.failedSince, id)
	if began.After(o.successBegan) {
		o.successBegan = began
	}
}

// Failed notes a failure, and reports whether the effect has been overtaken since its first failure.
func (o *Overtaking) Failed(id string, isFirstFailure bool) (overtaken bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	if failedAt, known := o.failedAt[id]; known && !isFirstFailure {
		overtaken = o.successBegan.After(failedAt)
		if overtaken {
			o.failedSince[id]++
		}
		return overtaken
	}

	if o.failedAt == nil || len(o.failedAt) >= maxFailedEffects {
		o.failedAt = map[string]time.Time{}
		o.failedSince = map[string]int{}
	}
	o.failedAt[id] = time.Now()
	delete(o.failedSince, id)
	return false
}

// FailsAlone reports whether an effect has failed twice since it was overtaken. The first of these
// calls may have begun while the destination was still silent.
func (o *Overtaking) FailsAlone(id string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.failedSince[id] >= 2
}
