package writeback

import (
	"sync"
	"sync/atomic"
)

// Habits remember what the messages of one consumer have needed, by their type. A habit is only a
// guess for the next message, whose transaction is watched like any other. The zero value is ready
// for use.
type Habits struct {
	learned atomic.Bool // byType has had an entry; most consumers never need one

	mu          sync.Mutex
	byType      map[string]habit
	writtenBack tables // by any message
}

type habit struct {
	need   Need
	unused int // commits in a row that had the raised level without a need for it
}

const (
	// maxTypes bounds the memory, because producers choose the types. Further types share one habit.
	maxTypes = 1000

	// maxTables does the same for handlers that make up the names of their tables.
	maxTables = 100

	// maxUnused ends the habit of a handler that seldom writes back. Its other messages then run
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

// Committed notes a message that was applied at the raised level.
func (h *Habits) Committed(messageType string, wroteBack bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	key := h.key(messageType)
	known := h.byType[key]
	if known.need.Level != Raised {
		return
	}

	known.unused++
	switch {
	case wroteBack:
		known.unused = 0
	case known.unused >= maxUnused:
		known.need.Level = Usual
	}
	h.byType[key] = known
}

func (h *Habits) noteWrittenBack(table string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.writtenBack) < maxTables {
		h.writtenBack.add([]string{table})
	}
}

func (h *Habits) wereWrittenBack(names []string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.writtenBack.hasAll(names)
}

func (h *Habits) key(messageType string) string {
	if _, known := h.byType[messageType]; known || len(h.byType) < maxTypes {
		return messageType
	}
	return ""
}
