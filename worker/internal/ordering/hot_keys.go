package ordering

import (
	"maps"
	"sync"
	"time"
)

// HotKeys limits how many messages of a hot key are parked. A key is hot if its messages have
// filled the worker. HotKeys doesn't see parked messages finish. It estimates how many are left
// from the time that a message takes.
type HotKeys struct {
	held       *HeldKeys
	maxBacklog int

	mu    sync.Mutex
	byKey map[string]hotKey
}

type hotKey struct {
	each    time.Duration // the estimate for a parked message: twice the measured time
	drained time.Time     // when the key's parked messages are done, at that pace
}

// NewHotKeys returns a set that allows each hot key about maxBacklog parked messages.
func NewHotKeys(held *HeldKeys, maxBacklog int) *HotKeys {
	return &HotKeys{held: held, maxBacklog: maxBacklog, byKey: map[string]hotKey{}}
}

// Set notes whether a key without parked messages is hot, and how long a message takes. It also
// forgets the keys that are no longer held, a minute after their messages should have been done.
func (k *HotKeys) Set(key string, hot bool, messageTime time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()

	delete(k.byKey, key)
	maps.DeleteFunc(k.byKey, func(other string, h hotKey) bool {
		return time.Since(h.drained) > time.Minute && !k.held.Has(other)
	})

	if hot {
		k.byKey[key] = hotKey{each: 2 * messageTime, drained: time.Now()}
	}
}

// Reserve counts one more parked message of a key. If the key's backlog is full, it counts
// nothing and returns a positive time to wait. A key that is not hot has no limit.
func (k *HotKeys) Reserve(key string) (wait time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()

	h, hot := k.byKey[key]
	backlog := max(0, time.Until(h.drained))
	wait = backlog - time.Duration(k.maxBacklog)*h.each

	if hot && wait <= 0 {
		h.drained = time.Now().Add(backlog + h.each)
		k.byKey[key] = h
	}
	return wait
}
