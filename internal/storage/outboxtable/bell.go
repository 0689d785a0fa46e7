package outboxtable

import "sync"

// A Bell wakes the relays of this process, and the workers of its effects. Each store has
// one, and rings it after a COMMIT that added messages or planned effects. The zero value is
// ready for use.
type Bell struct {
	mu      sync.Mutex
	waiters *bellWaiters // a pointer, so that a Bell stays comparable
}

// bellWaiters has the channel on which each kind of listener waits.
type bellWaiters map[bellListener]chan struct{}

// A bellListener is the relays, the workers of one effect, or with neither set, the callers of Rung.
type bellListener struct {
	relays bool
	effect string
}

// Ring wakes everybody. A store that knows who has work calls RingRelays and RingEffect instead.
func (b *Bell) Ring() {
	b.with(func(waiters bellWaiters) {
		for l := range waiters {
			waiters.wake(l)
		}
	})
}

// RingRelays wakes the relays, and no effect.
func (b *Bell) RingRelays() { b.ringFor(bellListener{relays: true}) }

// RingEffect wakes the workers of one effect, and no relay.
func (b *Bell) RingEffect(name string) { b.ringFor(bellListener{effect: name}) }

// Rung returns a channel that is closed when the bell rings next, for whomever.
func (b *Bell) Rung() <-chan struct{} { return b.rungFor(bellListener{}) }

// EffectRung returns a channel that is closed at the next Ring, or RingEffect with this name.
func (b *Bell) EffectRung(name string) <-chan struct{} { return b.rungFor(bellListener{effect: name}) }

// RelaysRung returns a channel that is closed at the next Ring or RingRelays.
func (b *Bell) RelaysRung() <-chan struct{} { return b.rungFor(bellListener{relays: true}) }

func (b *Bell) ringFor(l bellListener) {
	b.with(func(waiters bellWaiters) {
		waiters.wake(l)
		waiters.wake(bellListener{})
	})
}

func (b *Bell) rungFor(l bellListener) (rung chan struct{}) {
	b.with(func(waiters bellWaiters) {
		if waiters[l] == nil {
			waiters[l] = make(chan struct{})
		}
		rung = waiters[l]
	})
	return rung
}

// with calls fn under the bell's lock.
func (b *Bell) with(fn func(bellWaiters)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiters == nil {
		b.waiters = &bellWaiters{}
	}
	fn(*b.waiters)
}

func (w bellWaiters) wake(l bellListener) {
	if rung := w[l]; rung != nil {
		close(rung)
		delete(w, l)
	}
}
