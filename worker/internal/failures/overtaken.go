package failures

import (
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/breaker"
)

// An effect is overtaken if it has failed, and an attempt that began later has succeeded. The
// destination works for others then, so this effect's failures are its own. A success that was
// already on its way proves nothing: the API key may have expired just behind it.
type Overtaking struct {
	mu        sync.Mutex
	failedAt  map[string]time.Time // the first failure of each effect
	lastBegan time.Time            // of the attempts that have succeeded
}

func (o *Overtaking) Succeeded(id string, began time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.failedAt, id)
	if began.After(o.lastBegan) {
		o.lastBegan = began
	}
}

// Failed notes a failure, and reports whether the effect was overtaken before.
func (o *Overtaking) Failed(id string, first bool) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if at, ok := o.failedAt[id]; ok && !first {
		return o.lastBegan.After(at)
	}
	if o.failedAt == nil || len(o.failedAt) >= breaker.LongestBurst {
		o.failedAt = map[string]time.Time{}
	}
	o.failedAt[id] = time.Now()
	return false
}
