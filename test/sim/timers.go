package sim

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// With the feature "timers", a message or a request sets or cancels a timer, mostly that of its own
// key. Each Set is an item, whose ID is the timer's key. Its firing has the same handler as a message,
// so it adds rows and plans a call. A timer that is moved or cancelled counts as discarded.

const timerName = "idle"

// A timerPlan is what an item does with a timer. It outlives a restore, so an item that is applied
// again does the same.
type timerPlan struct {
	key     string
	sets    *item // nil: it doesn't
	delay   time.Duration
	cancels bool
}

// timerState is the database's record of a timer.
type timerState struct {
	due           time.Time // the earliest time at which it may fire
	awaits        bool      // it waits for the consumer of the orders; others wait for their process's consumers
	setterKey     string    // the ordering key of the message that has set it
	replaced      bool      // a Set or a Cancel has committed since
	metNoConsumer bool      // a process without that consumer has taken it
	hurried       bool      // a person has made it due
}

// planFor returns the plan of an item. It needs the lock.
func (w *world) planFor(it *item) *timerPlan {
	if !w.on["timers"] {
		return &timerPlan{}
	}
	if it.plan != nil {
		return it.plan
	}
	it.plan = &timerPlan{key: it.key}

	// Nobody moves a timer with a key of its own, so it can fire before a restore and after it.
	if !it.is("t") && (it.key == "" || w.random.IntN(3) == 0) {
		it.plan.key = "of-" + it.name
	}

	// No recovery protects the calls of a timer that is set after its end, as one of a timer may be.
	repeats := it.is("t") && !w.on["restore"] && w.random.IntN(4) == 0
	switch {
	case it.inLedger() || it.is("t") && !repeats:
	case !repeats && w.random.IntN(4) == 0:
		it.plan.cancels = true
	default:
		it.plan.sets = w.newItem("t", it.plan.key, "flaky", "flaky", "permanent", "poison", "killer", "")
		it.plan.sets.id = it.plan.key
		it.plan.delay = pick(w.random, 0, w.upTo(time.Second), w.upTo(10*time.Second), w.upTo(time.Minute))
	}
	return it.plan
}

// changeTimer follows an item's plan. If the item is a timer, it checks the firing.
// key is the ordering key that the handler sees, which a correction may have changed.
func (p *process) changeTimer(ctx context.Context, tx any, it *item, key string) error {
	var plan *timerPlan
	p.locked(func() {
		plan = p.planFor(it)
		if it.is("t") {
			derived := messageids.MemoryFrom(ctx).Next("an output")
			p.atCommit(tx, func() { p.checkFiring(it, derived) })
		}
		if plan.cancels || plan.sets != nil {
			due := time.Now().Add(plan.delay)
			p.atCommit(tx, func() { p.noteTimerChange(it, key, due) })
		}
	})

	switch {
	case plan.cancels:
		return p.idle.Cancel(ctx, tx, plan.key)
	case plan.sets != nil:
		return p.idle.Set(ctx, tx, plan.key, plan.delay, []byte(plan.sets.name))
	}
	return nil
}

// The following methods need the lock.

// noteTimerChange notes a committed Set or Cancel of an item.
func (w *world) noteTimerChange(by *item, key string, due time.Time) {
	for _, t := range w.sortedItems() {
		if t.is("t") && t.key == by.plan.key && t != by && t.done == 0 && !t.replaced {
			w.log("%s replaces %s", by.name, t.name)
			t.replaced, t.discarded = true, true
			if t.taken {
				w.occurred("a timer is replaced after a worker has taken it")
			}
		}
	}

	if t := by.plan.sets; t != nil {
		w.add(t, "unordered")
		t.state = state{timerState: timerState{due: due, awaits: by.is("m") || by.awaits, setterKey: by.setterKey}}
		if by.is("m") {
			t.setterKey = key
		}
	}
}

// openTimer returns the timer that is set for a key, or nil.
func (w *world) openTimer(key string) *item {
	for _, t := range w.sortedItems() {
		if t.is("t") && t.key == key && t.done == 0 && !t.discarded {
			return t
		}
	}
	return nil
}

// checkFiring checks a timer whose handler has committed. derived is the ID that its first message
// or effect would get. checkApplied checks that it fires once.
func (w *world) checkFiring(t *item, derived string) {
	if other := cmp.Or(w.firedWith[derived], t); other != t {
		w.violate("timer's IDs", "%s gives its effects the IDs of %s", t.name, other.name)
	}
	w.firedWith[derived] = t
	if w.on["restore"] && t.customer != nil && t.customer.performed > 0 {
		w.occurred("a timer fires again after a restore")
	}

	// SQLite stores milliseconds.
	early := time.Until(t.due) > time.Millisecond
	switch {
	case t.replaced:
		w.violate("replaced timer", "%s has fired, although it was moved or cancelled", t.name)
	case t.hurried:
	case early:
		w.violate("early timer", "%s has fired %v before it was due", t.name, time.Until(t.due))
	case t.awaits || !t.metNoConsumer:
		w.checkCaughtUp(t)
	}
}

// checkCaughtUp checks that the consumer has handled the orders that came before a timer was due.
func (w *world) checkCaughtUp(t *item) {
	// Without the broker's word, workers rely on what they see and tell each other. A fault can hide
	// a message from them, and so can the pauses of a user's client.
	wasTroubled := func(p *process) bool { return p.troubledAt.After(t.addedAt.Add(-longestFreeze)) }
	if w.on["push"] || w.window > 0 && slices.ContainsFunc(w.all, wasTroubled) {
		return
	}

	for _, m := range w.sortedItems() {
		isOpen := m.is("m") && m.done == 0 && !m.discarded && !m.spent
		if !isOpen || !m.addedAt.Add(time.Millisecond).Before(t.due) {
			continue
		}

		// A dead letter may have been parked again since the timer was let go: by a person, or by a
		// consumer that has paused itself.
		wasDead := m.replayed || m.excused || m.revivedAt.After(t.due)
		isParked := m.held && m.deadAs == "" && !wasDead
		switch {
		case !m.held:
			w.violate("overtaking timer", "%s has fired, although %s is still in the broker", t.name, m.name)
		case isParked && slices.Contains([]string{t.key, t.setterKey, ""}, m.key):
			w.violate("timer before its key", "%s has fired, although %s is parked", t.name, m.name)
		}
	}
}

// timerMayWait reports whether a timer is not due yet, or may wait for a consumer.
func (w *world) timerMayWait(t *item) bool {
	for _, m := range w.items {
		isAwaited := m.is("m") || !t.awaits && m.inLedger()
		if isAwaited && m.done == 0 && !m.discarded {
			return true
		}
	}
	return time.Now().Before(t.due)
}

func (s store) UnorderedKeys(ctx context.Context, consumer string, keys []string) (map[string]storage.Positions, error) {
	return call(ctx, s.p, reads, "read-keys", func(ctx context.Context) (map[string]storage.Positions, error) {
		return s.Database.UnorderedKeys(ctx, consumer, keys)
	})
}
