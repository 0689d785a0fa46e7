package writeback

import (
	"sync"
	"sync/atomic"
)

// A Need describes the transaction that a message needs.
type Need struct {
	Level Level

	// Alone says that the message can't be in a batch. Its handler reads through a pool, where it
	// wouldn't see the changes of the batch's earlier messages.
	Alone bool
}

// Habits remember what the messages of one consumer have needed, by their type. A habit is only a
// guess for the next message, whose transaction is watched like any other. The zero value is ready
// for use.
type Habits struct {
	learned atomic.Bool // byType has had an entry; most consumers never need one

	mu     sync.Mutex
	byType map[string]habit
}

type habit struct {
	need   Need
	unused int // commits in a row that had the level without a need for it
}

const (
	// maxTypes bounds the memory, because producers choose the types. Further types share one habit.
	maxTypes = 1000

	// maxUnused ends the habit of a handler that seldom needs its level. Its other messages then run
	// without conflicts, and at most one in this many runs twice.
	maxUnused = 100
)

// Learned reports whether any message has needed more than the usual transaction.
func (h *Habits) Learned() bool { return h.learned.Load() }

// Need returns what a message of this type will probably need.
func (h *Habits) Need(messageType string) Need {
	if !h.Learned() {
		return Need{}
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	return h.byType[h.key(messageType)].need
}

// Learn remembers what a message has needed. A type that had to run alone once always does.
func (h *Habits) Learn(messageType string, n Need) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byType == nil {
		h.byType = map[string]habit{}
	}

	key := h.key(messageType)
	n.Alone = n.Alone || h.byType[key].need.Alone
	h.byType[key] = habit{need: n}
	h.learned.Store(true)
}

// committed notes a message that was applied at the level had, and would have done with needed.
func (h *Habits) committed(messageType string, had, needed Level) {
	h.mu.Lock()
	defer h.mu.Unlock()

	key := h.key(messageType)
	known, exists := h.byType[key]
	if !exists {
		return
	}

	// A message that has lost too often tries locks. If they protect it, they are the new habit.
	locksHelp := had == Locking && needed == Locking
	known.unused++
	if needed == known.need.Level || locksHelp || known.unused >= maxUnused {
		known.need.Level = needed
		known.unused = 0
	}
	h.byType[key] = known
}

func (h *Habits) key(messageType string) string {
	if _, known := h.byType[messageType]; known || len(h.byType) < maxTypes {
		return messageType
	}
	return ""
}
