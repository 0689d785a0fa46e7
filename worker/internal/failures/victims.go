package failures

import (
	"maps"
	"sync"
)

// Victims are the messages that may have died of a broken release, before the consumer
// knew that it is broken.
type Victims struct {
	mu  sync.Mutex
	ids map[string]bool // nil: none must be looked for
}

func (v *Victims) Add(ids map[string]bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ids == nil {
		v.ids = map[string]bool{}
	}
	maps.Copy(v.ids, ids)
}

func (v *Victims) Take() (ids map[string]bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	ids, v.ids = v.ids, nil
	return ids
}
