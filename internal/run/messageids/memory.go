// Package messageids makes the IDs of messages that a handler adds to the outbox or
// plans as effects. A message gets the same ID when the handler runs again. For that
// the package remembers, in the handler's context, how many messages of each kind the
// handler has added, and the identity of each received message.
package messageids

import (
	"context"
	"sync"
)

// A Memory belongs to one transaction of a consumer, which may call the handler
// for several messages. It is safe for concurrent use.
type Memory struct {
	// Warner gets the warnings about IDs that the handler has chosen.
	Warner Warner
	// Seed is a further part of all derived IDs. The firings of a timer share one claim, and
	// differ only in this. Set it before the handler runs.
	Seed string

	mu         sync.Mutex
	added      map[string]int // by kind
	identities map[any]string // by the pointer to the received message

	finding     sync.Mutex     // guards the next two, also while find asks the database
	generations map[string]int // by the identity of the received message
	find        func(context.Context) (int, error)
}

type key struct{}

// WithMemory returns a context with a new Memory.
func WithMemory(ctx context.Context) (context.Context, *Memory) {
	m := &Memory{}
	return context.WithValue(ctx, key{}, m), m
}

// MemoryFrom returns the Memory in ctx, or nil.
func MemoryFrom(ctx context.Context) *Memory {
	m, _ := ctx.Value(key{}).(*Memory)
	return m
}

// nextNumber numbers the messages of a kind. It returns 0 for the first one, then
// 1, and so on.
func (m *Memory) nextNumber(kind string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.added == nil {
		m.added = map[string]int{}
	}
	n := m.added[kind]
	m.added[kind]++
	return n
}

// SetIdentity stores the identity of a received message, as in its claim. message
// is the pointer that the handler gets.
func (m *Memory) SetIdentity(message any, identity string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.identities == nil {
		m.identities = map[any]string{}
	}
	m.identities[message] = identity
}

// Identity returns the identity that SetIdentity has stored for a message, or "".
func (m *Memory) Identity(message any) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.identities[message]
}
