package messageids

import (
	"context"
	"strconv"
)

// InGeneration returns a derived ID for a generation of the received message: see the
// package generation. In generation 0 it is id itself.
func InGeneration(id string, generation int) string {
	if generation == 0 {
		return id
	}
	return Derive(id, "generation", strconv.Itoa(generation))
}

// Generation returns the generation of a received message, as far as it is known.
func (m *Memory) Generation(ctx context.Context, messageID string) (int, error) {
	m.finding.Lock()
	defer m.finding.Unlock()
	generation, known := m.generations[messageID]
	if known || m.find == nil {
		return generation, nil
	}
	generation, err := m.find(ctx)
	if err == nil {
		m.setGeneration(messageID, generation)
	}
	return generation, err
}

// FindGenerationBy makes Generation call find, once, and only if an ID is derived. It is
// for a transaction with a single message.
func (m *Memory) FindGenerationBy(find func(context.Context) (int, error)) {
	m.finding.Lock()
	defer m.finding.Unlock()
	m.find = find
}

// SetGeneration notes the generation of a received message, for its further IDs.
func (m *Memory) SetGeneration(messageID string, generation int) {
	m.finding.Lock()
	defer m.finding.Unlock()
	m.setGeneration(messageID, generation)
}

func (m *Memory) setGeneration(messageID string, generation int) {
	if m.generations == nil {
		m.generations = map[string]int{}
	}
	m.generations[messageID] = generation
}
