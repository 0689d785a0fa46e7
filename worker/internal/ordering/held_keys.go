package ordering

import (
	"sync"
	"sync/atomic"
)

// HeldKeys is a worker's copy of the held ordering keys. A key is held while it has a message
// that is parked or dead, and that later messages wait for. The database has the complete set.
//
// The worker may park a message while it reads that set, so the answer may lack the message's
// key. The copy has a version, which keeps such a key from being forgotten:
//
//	before := keys.Version()
//	stored := … // ask the database
//	keys.Replace(stored, before)
type HeldKeys struct {
	partial atomic.Bool

	mu      sync.Mutex
	version uint64            // grows with each added key
	added   map[string]uint64 // the version at which each key was last added
}

// NewHeldKeys returns a copy without keys.
func NewHeldKeys() *HeldKeys {
	return &HeldKeys{added: map[string]uint64{}}
}

// Add notes that a key is held.
func (k *HeldKeys) Add(key string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.version++
	k.added[key] = k.version
}

// Has reports whether the copy has the key.
func (k *HeldKeys) Has(key string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, has := k.added[key]
	return has
}

// IsEmpty reports whether the copy says that no key at all is held. A partial copy can't say so.
func (k *HeldKeys) IsEmpty() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.added) == 0 && !k.partial.Load()
}

// Version returns the version to pass to Replace. Call it before the database is asked.
func (k *HeldKeys) Version() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.version
}

// Replace takes over the keys that the database has returned. It also keeps the keys that were
// added since Version returned before.
func (k *HeldKeys) Replace(stored []string, before uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()

	all := make(map[string]uint64, len(stored))
	for _, key := range stored {
		all[key] = before
	}
	for key, version := range k.added {
		if version > before {
			all[key] = version
		}
	}
	k.added = all
}

// SetPartial notes whether the database has too many held keys to copy them all.
func (k *HeldKeys) SetPartial(partial bool) { k.partial.Store(partial) }

// IsPartial reports whether the copy covers only the keys that the worker has asked about.
func (k *HeldKeys) IsPartial() bool { return k.partial.Load() }
