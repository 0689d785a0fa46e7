package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
)

// deploy rolls a new release out. Calls must not overlap.
func (w *world) deploy() {
	var before, next release
	w.locked(func() { before, next = w.releases[0], w.nextRelease(w.releases[0]) })
	if next == before {
		return
	}
	w.rollOut(next)
	if next.name == before.name && w.oneIn(3) {
		w.pause(10 * time.Second)
		w.rollOut(before)
	}
	if w.on["settings"] && w.oneIn(8) {
		w.confirm()
	}
}

// nextRelease changes a name or a setting. It needs the lock.
func (w *world) nextRelease(r release) release {
	if of := pick(w.random, consumerRole, effectRole); w.on["rename"] && pick(w.random, true, !w.on["settings"]) {
		if !w.on["effects"] || w.sameKeys { // the keys of calls contain the effect's name
			of = consumerRole
		}
		r.name[of], r.renamed[of] = otherName(r.name[of]), true
		return r
	}
	for i := 0; i < 2 && w.on["settings"]; i++ {
		switch first := w.firstRelease(); pick(w.random, "ID", "Scope", "Retention", "Entity", "Rate") {
		case "ID":
			r.fallback = !r.fallback
		case "Scope":
			// With "topic" that would be another scope, and with "origins" it would make twins duplicates.
			if !w.on["topic"] && !w.on["origins"] {
				r.scope = pick(w.random, "", "global")
			}
		case "Retention":
			r.keepsLong = !r.keepsLong
		case "Entity": // messages with versions always need it
			r.entity = !r.entity || first.entity
		case "Rate":
			r.rated = !r.rated && first.rated
		}
	}
	return r
}

// rollOut replaces one process after the other, while messages arrive. A process that ends
// before its turn starts again with its old release.
func (w *world) rollOut(r release) {
	var renames bool
	w.locked(func() {
		w.log("*** a rollout begins: %+v", r)
		renames = r.name != w.releases[0].name
	})
	for slot := range w.processes {
		if slot > 0 && slot == w.processes-1 && renames && w.oneIn(3) {
			w.stall(slot)
		}
		w.locked(func() {
			w.releases[slot] = r
			if p := w.live[slot]; p != nil {
				p.suffer("stop")
			}
			w.publish()
			w.publishOldCopy()
		})
		w.pause(10 * time.Second)
	}
}

// stall lets the last old process run on. It may be cut off for so long that it seems dead.
func (w *world) stall(slot int) {
	const step = 10 * time.Second
	for i := range 9 {
		w.locked(func() {
			w.publish()
			w.publishOldCopy()
			switch p, fault := w.live[slot], pick(w.random, "freeze", "outage", "outage", ""); {
			case i > 0 || p == nil || !w.on[fault]:
			case fault == "freeze":
				p.suffer(fault)
				p.thaw = time.Now().Add(8 * step)
			default:
				w.log("*** %s: the database is down for %v", p.name, 8*step)
				w.downUntil[fmt.Sprint("database", slot)] = time.Now().Add(8 * step)
				w.outages++
			}
		})
		sleep(step)
	}
}

// publishOldCopy repeats a message that is applied. It needs the lock.
func (w *world) publishOldCopy() {
	applied := slices.DeleteFunc(w.sortedItems(), func(it *item) bool {
		return !it.is("m") || it.done == 0 || it.twin != nil || it.kind == "nameless" || it.corrected
	})
	if len(applied) > 0 && !w.on["retention"] { // see publish
		it := pick(w.random, applied...)
		w.log("%s is published again", it.name)
		w.sendOrder(&yekbar.Message{ID: it.id, Topic: "orders", OrderingKey: it.key, Payload: []byte(it.name)})
	}
}
