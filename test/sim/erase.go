package sim

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// longerThanARun is the age for expiry in workers and relays. So their passes meet faults, but only
// world.expire removes messages, and tells the checks.
const longerThanARun = 10 * 365 * 24 * time.Hour

// Eraser takes the lock, as Trail does.
func (s store) Eraser() (e erasure.Eraser) {
	s.p.locked(func() { e = eraser{s.Database.Eraser(), s.p, s.Database} })
	return e
}

// An eraser is the database's Eraser as one process reaches it.
type eraser struct {
	erasure.Eraser
	p  *process
	db *Database // a restore replaces its tables under a survivor
}

func (e eraser) Search(ctx context.Context, q erasure.Query, take func(erasure.Trace)) error {
	return do(ctx, e.p, reads, "search-traces", func(ctx context.Context) error {
		return e.db.Eraser().Search(ctx, q, take)
	})
}

func (e eraser) Keyless(ctx context.Context) (map[string]int, error) {
	return call(ctx, e.p, reads, "count-keyless", func(ctx context.Context) (map[string]int, error) {
		return e.db.Eraser().Keyless(ctx)
	})
}

func (e eraser) Erase(ctx context.Context, t erasure.Trace, force bool, by yekbar.Actor) (bool, error) {
	return call(ctx, e.p, transactions, "erase", func(ctx context.Context) (bool, error) {
		return e.db.Eraser().Erase(ctx, t, force, by)
	})
}

func (e eraser) EraseKeyLinks(ctx context.Context, key, consumer string, limit int) (int, error) {
	return call(ctx, e.p, transactions, "erase-key-links", func(ctx context.Context) (int, error) {
		return e.db.Eraser().EraseKeyLinks(ctx, key, consumer, limit)
	})
}

func (e eraser) ExpireCopies(ctx context.Context, step erasure.Step) ([]int64, error) {
	return call(ctx, e.p, transactions, "expire-copies", func(ctx context.Context) ([]int64, error) { return e.db.Eraser().ExpireCopies(ctx, step) })
}

func (e eraser) ExpireDead(ctx context.Context, step erasure.Step) ([]int64, error) {
	return call(ctx, e.p, transactions, "expire-dead", func(ctx context.Context) ([]int64, error) { return e.db.Eraser().ExpireDead(ctx, step) })
}

// erase is a person who erases a held or an applied message, or a row of the outbox, and then
// tries to restore it.
func (w *world) erase() {
	var it *item
	var t erasure.Trace
	var force bool
	w.onTables(func(db *Database) {
		force = pick(w.random, true, true, false)
		rows := must.Get(collect(db.OutboxQueue().Rows(background, outboxtable.Filter{})))
		if len(rows) > 0 && w.random.IntN(3) == 0 { // a relay may be sending it; its key must go on in order
			r := pick(w.random, rows...)
			it, t = w.items[string(r.Message.Payload)], erasure.Trace{Place: erasure.InOutbox, Position: r.Position, ID: r.Message.ID, Key: r.Message.OrderingKey}
		} else if held := w.heldForPeople(db); len(held) > 0 && w.random.IntN(3) > 0 {
			h := pick(w.random, held...)
			it, t = w.itemOf(h), erasure.Trace{Place: erasure.InConsumer, Consumer: h.Consumer, MessageID: h.MessageID}
		} else if len(w.items) > 0 {
			if m := w.items[pick(w.random, slices.Sorted(maps.Keys(w.items))...)]; m.is("m") && (m.done > 0 || m.discarded) && m.twin == nil && m.kind != "nameless" {
				it, t = m, erasure.Trace{Place: erasure.InConsumer, Consumer: w.storedName(consumerRole), MessageID: w.claimKey(m.id)}
			}
		}
	}, func(ctx context.Context, db *Database) {
		if it == nil {
			return
		}
		w.locked(func() { it.mayBeErased = true })
		discarded, err := db.Eraser().Erase(ctx, t, force, person)
		if err != nil {
			return
		}
		w.locked(func() {
			// While Erase waited for a timer's lock, a handler may have set that timer again.
			if discarded && it.is("t") {
				it = cmp.Or(w.openTimer(t.MessageID), it)
				it.mayBeErased = true
			}

			w.log("a person: erase %s", it.name)
			if discarded && !force {
				w.violate("erased", "%s was discarded without force", it.name)
			} else if discarded {
				it.discarded, it.excused, it.erased = true, true, it.done == 0
			}
		})
		if db.Restore(ctx, t.Consumer, t.MessageID, person) == nil {
			w.locked(func() { w.violate("erased", "%s was restored", it.name) })
		}
	})
}

// expire lets dead messages expire. Their age is longer than the call may take, so they all
// were dead before it.
func (w *world) expire() {
	var held []*yekbar.HeldMessage
	step := erasure.Step{Age: 2 * time.Second, Limit: 1, By: person}
	w.onTables(func(db *Database) {
		held, step.Consumer = db.held(), w.storedName(pick(w.random, consumerRole, consumerRole, effectRole))
	}, func(ctx context.Context, db *Database) {
		positions, _ := db.Eraser().ExpireDead(ctx, step) // it returns those before an error
		w.locked(func() {
			for _, h := range held {
				if it := w.itemOf(h); slices.Contains(positions, h.Position) {
					w.log("%s expires", it.name)
					waitsBehind := func(other *yekbar.HeldMessage) bool {
						sameKey := other.Consumer == h.Consumer && other.Message.OrderingKey == h.Message.OrderingKey
						return sameKey && other.Ordered && other.State == yekbar.StateParked && other.Position > h.Position
					}
					holdsOthers := h.Ordered && slices.ContainsFunc(held, waitsBehind)
					if holdsOthers || h.State != yekbar.StateDead || yekbar.MayRepeat(h.Reason) {
						w.violate("expired", "%s expired, although it is %s as %s, and others wait behind it: %v", it.name, h.State, h.Reason, holdsOthers)
					}
					it.discarded, it.excused, it.erased = true, true, it.done == 0
				}
			}
		})
	})
}

// onTables calls look with the lock, and then act, unless the database is being restored.
func (w *world) onTables(look func(*Database), act func(context.Context, *Database)) {
	var db *Database
	w.locked(func() {
		if !w.halted {
			db = w.orders.db
			look(db)
		}
	})
	if db != nil {
		ctx, cancel := context.WithTimeout(background, time.Second)
		defer cancel()
		act(ctx, db)
	}
}
