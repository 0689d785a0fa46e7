package outbox

import "sync"

// A Bell wakes the relays of this process, and the workers of its effects. Each store has
// one, and rings it after a COMMIT that added messages or planned effects. The zero value is
// ready for use.
type Bell struct {
	mu   sync.Mutex
	rung map[string]chan struct{} // by the name of an effect, or forRelays
}

// forRelays is no effect's name.
const forRelays = ""

// Ring wakes everybody: it closes the channels that Rung and EffectRung have returned. A
// store that knows who has work calls RingRelays and RingEffect instead.
func (b *Bell) Ring() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, rung := range b.rung {
		close(rung)
	}
	clear(b.rung)
}

// RingRelays wakes only the relays.
func (b *Bell) RingRelays() { b.RingEffect(forRelays) }

// RingEffect wakes only the workers of one effect.
func (b *Bell) RingEffect(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if rung := b.rung[name]; rung != nil {
		close(rung)
		delete(b.rung, name)
	}
}

// Rung returns a channel that is closed at the next Ring or RingRelays.
func (b *Bell) Rung() <-chan struct{} { return b.EffectRung(forRelays) }

// EffectRung returns a channel that is closed at the next Ring, or RingEffect with this name.
func (b *Bell) EffectRung(name string) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.rung == nil {
		b.rung = map[string]chan struct{}{}
	}
	if b.rung[name] == nil {
		b.rung[name] = make(chan struct{})
	}
	return b.rung[name]
}
