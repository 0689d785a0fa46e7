package sim

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// A change is a person's decision about an item.
type change struct {
	action string
	it     *item
	saw    state  // of a dead item, when the person looked
	heldAs string // the reason that a stop gives back
	do     func(context.Context) error
}

// operate is a person who lists held items, thinks, and changes some of them. In the
// calm, the person deals only with dead items.
func (w *world) operate() {
	var changes []change
	var db *Database
	var paused bool
	w.locked(func() {
		if db, paused = w.orders.db, !w.calm() && w.random.IntN(6) == 0; !w.halted {
			changes = append(w.lookAtRows(db), append(w.lookAtHeld(db), w.lookAtHeld(w.ledger.db)...)...)
		}
	})
	for _, of := range []role{consumerRole, effectRole} {
		changes = append(changes, change{do: func(ctx context.Context) error { return w.setPaused(ctx, db, of, paused) }})
	}
	w.pause(3 * time.Second)
	for _, c := range changes {
		w.pause(time.Millisecond)
		if c.action == "stop" {
			w.pause(2 * time.Second) // so that it meets workers
		}
		restored := false
		w.locked(func() { restored = w.halted || db != w.orders.db })
		if restored {
			return
		}
		ctx, cancel := context.WithTimeout(background, time.Second)
		err := c.do(ctx)
		cancel()
		if err == nil && c.it != nil {
			w.locked(func() { w.changed(c) })
		}
	}
}

// The following methods need the lock.

// decide returns a person's command for a dead or a waiting item, or "".
func (w *world) decide(dead bool) string {
	switch {
	case dead:
		return pick(w.random, "replay", "replay", "correct", "discard", "")
	case w.calm():
		return ""
	}
	return pick(w.random, "", "", "", "", "hurry", "discard")
}

func (w *world) lookAtHeld(db *Database) (changes []change) {
	var stops []change
	batch := fmt.Sprint(w.random.Int64())
	for _, h := range w.heldForPeople(db) {
		it, consumer, id := w.itemOf(h), h.Consumer, h.MessageID
		c := change{action: w.decide(h.State == yekbar.StateDead), it: it}
		if h.State == yekbar.StateDead {
			c.saw = it.state
		}
		switch taken := it.done > 0 || it.twin != nil && it.twin.done > 0; {
		case c.action == "":
			continue
		case c.action == "hurry":
			c.do = func(ctx context.Context) error { return db.MakeDue(ctx, consumer, id, h.Version, person) }
		case c.action == "replay" && h.Reason == yekbar.ReasonConflict && it.is("m") && !w.calm():
			// Nobody has corrected Config.ID, so the conflict must die again. It stays dead for the checks.
			r := storage.BulkReplay{Batch: batch + consumer, Consumer: consumer, Messages: map[string]yekbar.Version{id: storage.HoldVersion(h)}, End: math.MaxInt64, Conflicts: true}
			c.action = "replay in vain"
			c.saw = state{}
			c.do = func(ctx context.Context) error { return changedOne(db.ReplayMany(ctx, r, person)) }
		case c.action == "discard" || h.Reason == yekbar.ReasonConflict || taken:
			c.action, c.do = "discard", func(ctx context.Context) error { return db.Discard(ctx, consumer, id, h.Version, person) }
			if !w.calm() && w.random.IntN(3) == 0 {
				changes = append(changes, c)
				c = change{action: "restore", it: it, do: func(ctx context.Context) error { return db.Restore(ctx, consumer, id, person) }}
			}
		case h.Reason == yekbar.ReasonUnknown && it.customer.performed > 0:
			c.action, c.do = "settle", func(ctx context.Context) error {
				return db.EffectDone(ctx, consumer, id, h.Version, nil, person)
			}
		case h.Reason == yekbar.ReasonUnknown:
			c.action, c.do = "repeat", func(ctx context.Context) error {
				return db.RepeatEffect(ctx, consumer, id, h.Version, "", person)
			}
		case c.action == "correct" && !it.is("e") && (it.idError == nil || !w.keepsContents()) || h.Reason == yekbar.ReasonUndecodable:
			c.action, c.do = "correct", func(ctx context.Context) error {
				return db.ReplayAnyway(ctx, consumer, id, h.Version, []byte(it.name+"+"), person)
			}
		case !yekbar.MayRepeat(h.Reason) && w.random.IntN(2) == 0:
			r := storage.BulkReplay{Batch: batch + consumer, Consumer: consumer, Messages: map[string]yekbar.Version{id: storage.HoldVersion(h)}, End: math.MaxInt64, Every: 2 * time.Second}
			c.action, c.do = "replay", func(ctx context.Context) error { return changedOne(db.ReplayMany(ctx, r, person)) }
			if !w.calm() && w.random.IntN(2) == 0 {
				stops = append(stops, change{action: "stop", it: it, heldAs: h.Reason, do: func(ctx context.Context) error {
					return changedOne(db.StopReplay(ctx, r.Batch, []string{id}, person))
				}})
			}
		default:
			c.action, c.do = "replay", func(ctx context.Context) error {
				return db.ReplayAnyway(ctx, consumer, id, h.Version, nil, person)
			}
		}
		changes = append(changes, c)
	}
	return append(changes, stops...)
}

// changedOne turns the result of a change of many messages into that of a change of one.
func changedOne(ids []string, err error) error {
	if err == nil && len(ids) == 0 {
		return yekbar.ErrNotHeld
	}
	return err
}

func (w *world) lookAtRows(db *Database) (changes []change) {
	q := db.OutboxQueue()
	for _, r := range must.Get(collect(q.Rows(background, outboxtable.Filter{}))) {
		c := change{action: w.decide(r.State == outboxtable.Dead), it: w.items[string(r.Message.Payload)]}
		switch c.action {
		case "discard":
			c.do = func(ctx context.Context) error { return q.Discard(ctx, r.Position, r.Version(), person) }
		case "hurry", "replay":
			c.do = func(ctx context.Context) error { return q.Retry(ctx, r.Position, r.Version(), person) }
		default:
			continue
		}
		changes = append(changes, c)
	}
	return changes
}

// changed notes a change that the store has made.
func (w *world) changed(c change) {
	it := c.it
	w.log("a person: %s %s", c.action, it.name)
	// A message that was replayed, and has died in the same way, counts as unchanged.
	if w.progress = time.Now(); c.saw.deadAs != "" && (it.deadAs == "" || it.corrected != c.saw.corrected) {
		w.violate("unseen", "a person changed %s, which a colleague had replayed meanwhile", it.name)
	}
	switch c.action {
	case "replay in vain":
		it.inVain = true
	case "hurry":
		it.hurried = true
	case "stop":
		if it.deadAs = c.heldAs; it.done > 0 {
			w.violate("stopped", "%s was made dead again after it was applied", it.name)
		}
	case "restore":
		it.discarded = false
	case "discard":
		it.discarded, it.excused = true, true
	case "repeat":
		it.permitted, it.customer.firstPerformed = it.permitted+1, time.Time{}
		fallthrough
	default: // the person has also removed the cause
		it.failures, it.deadAs, it.corrected = 0, "", it.corrected || c.action == "correct"
		it.replayed = true
	}
}
