package failures

import (
	"maps"
	"sync"
)

// Victims has the messages that a broken release may have made dead, before the consumer knew that
// the release is broken. The worker searches for them among the dead messages, and parks them again.
type Victims struct {
	mu  sync.Mutex
	ids map[string]bool // nil: no search is due
}

// Add adds message IDs. It makes a search due even if ids is empty, because the search can also
// find the victims of other processes.
func (v *Victims) Add(ids map[string]bool) {
	v.mu.Lock()
	defer v.mu.Unlock()

	if v.ids == nil {
		v.ids = map[string]bool{}
	}
	maps.Copy(v.ids, ids)
}

// Take returns the IDs and forgets them. It returns nil if no search is due.
func (v *Victims) Take() map[string]bool {
	v.mu.Lock()
	defer v.mu.Unlock()

	ids := v.ids
	v.ids = nil
	return ids
}
