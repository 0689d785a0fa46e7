package ordering

import (
	"hash/maphash"
	"sync"
	"time"
)

const maxKeyTimes = 50_000

// KeyTimes has the broker's time of each key's newest message. When it is full, it forgets all
// keys. So it can miss a late message.
type KeyTimes struct {
	mu     sync.Mutex
	seed   maphash.Seed
	newest map[uint64]time.Time // by the key's hash, because a key can be long
}

// NewKeyTimes returns a KeyTimes that has seen no message.
func NewKeyTimes() *KeyTimes {
	return &KeyTimes{seed: maphash.MakeSeed(), newest: map[uint64]time.Time{}}
}

// Add notes a message, and reports whether its key has already had a newer message.
func (k *KeyTimes) Add(key string, at time.Time) (late bool) {
	hash := maphash.String(k.seed, key)

	k.mu.Lock()
	defer k.mu.Unlock()
	if at.Before(k.newest[hash]) {
		return true
	}

	if len(k.newest) >= maxKeyTimes {
		clear(k.newest)
	}
	k.newest[hash] = at
	return false
}
