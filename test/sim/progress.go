package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/worker"
)

// recoveryTime is how soon a healthy item must get done: after the last fault, and after the
// items in front of it in its line. Other items may keep failing meanwhile. Only those that
// kill a process, occupy a handler for its whole timeout, or are too large to be stored count
// as faults. With Config.Tenant, timeouts don't.
const recoveryTime = 90 * time.Second

// The methods of this file need the world's lock.

// noteFault notes a fault that lasts for d.
func (w *world) noteFault(d time.Duration) {
	if until := time.Now().Add(d); until.After(w.faultyUntil) {
		w.faultyUntil = until
	}
}

// checkProgress checks recoveryTime. It is called every few seconds of the calm.
func (w *world) checkProgress() {
	ends := []time.Time{w.calmSince, w.faultyUntil, w.brokenUntil}
	for _, p := range w.all {
		ends = append(ends, p.troubledAt, p.thaw)
	}
	if w.recovering || w.stillPaused() != nil {
		w.noteFault(0)
		return
	}
	quiet := time.Since(slices.MaxFunc(ends, time.Time.Compare))
	fetchesNothing := w.clientWaits() || w.isFullWithoutIDs()
	for _, it := range w.sortedItems() {
		if !w.mustProgress(it) || fetchesNothing && it.is("m") && !it.held {
			it.freeSince = time.Time{}
			continue
		}
		it.freeSince = cmp.Or(it.freeSince, time.Now())
		if waited := min(quiet, time.Since(it.freeSince)); waited > recoveryTime {
			w.violate("progress", "%s is healthy, and has waited for %v without a fault", it.name, waited)
		}
	}
}

// isFullWithoutIDs reports whether messages whose Config.ID asks for a retry fill a worker's prefetch.
// They can't be parked without an ID, and giving them back would use up the broker's delivery limit.
func (w *world) isFullWithoutIDs() bool {
	if !w.on["limit"] {
		return false
	}

	prefetch := 2 * w.worker.Concurrency * max(1, w.worker.Batch)
	held := map[*process]int{}
	for _, deliveries := range w.deliveries {
		for _, d := range deliveries {
			if d.it.idError == nil || d.settled || d.lost() || d.from.p.dead {
				continue
			}
			if held[d.from.p]++; held[d.from.p] == prefetch {
				return true
			}
		}
	}
	return false
}

// mustProgress reports whether an item is healthy, and waits neither for a person, nor for its
// line, nor for a low rate of effects.
func (w *world) mustProgress(it *item) bool {
	open := func(it *item) bool { return it.done == 0 && !it.discarded }
	if !open(it) || it.kind != "" || it.large || it.twin != nil || it.spent || it.deadAs != "" || it.is("e") && w.rateIsLow() {
		return false
	}
	if w.competesWithTimeouts(it) || it.is("t") && w.timerMayWait(it) {
		return false
	}

	// Copies, conflicts and replays can put a later item in front.
	for _, other := range w.items {
		sameLine := other.name[0] == it.name[0] && (it.key != "" && other.key == it.key && w.keepsKeys(it) || it.is("m") && w.last["strict"] != nil)
		if sameLine && other != it && open(other) && (other.kind != "" || other.large || other.twin != nil || other.deadAs != "") {
			return false
		}
	}
	return it.before == nil || !open(it.before)
}

// rateIsLow reports whether the open effects may need a good part of recoveryTime for their turns.
// Each may need one for a question, and one for its call. Besides the rate limit, the handlers
// limit the turns, because each turn keeps one of them busy for about ten round trips.
func (w *world) rateIsLow() bool {
	turns := 0.0
	for _, it := range w.items {
		if it.is("e") && it.done == 0 && !it.discarded {
			turns += 2
		}
	}

	rate := float64(w.worker.Concurrency) / (10 * w.latency.Seconds())
	if w.effect.Rate > 0 {
		rate = min(rate, w.effect.Rate)
	}
	return rate < 1 || turns/rate > recoveryTime.Seconds()/2
}

// keepsKeys reports whether items like this one wait for others of their key.
func (w *world) keepsKeys(it *item) bool {
	return it.is("r") || it.is("e") || it.is("m") && w.worker.Order != worker.Unordered
}

// ordersByKey reports whether the orders of different keys run beside each other.
func (w *world) ordersByKey() bool {
	return w.worker.Order == worker.ByKey || w.worker.Order == worker.OrderAuto
}

// publishBurst sends 40 messages at once, and a healthy one behind them.
func (w *world) publishBurst() {
	how := pick(w.random, "hot", "tenant", "slower")
	if w.on["tenants"] {
		how = pick(w.random, how, "timeouts", "hanging calls")
	}
	if c := w.worker; w.ordersByKey() && c.Concurrency == 2 && c.Batch == 1 {
		how = "hot" // only such a small worker is filled
	}
	for i := range 41 {
		it := w.newItem("m", fmt.Sprint("b", i), "")
		switch it.takes = time.Millisecond; {
		case i == 40:
		case how == "hot":
			it.key, it.takes = "k1", 300*time.Millisecond
		case how == "tenant":
			it.kind, it.failures = "poison", 2
		case how == "timeouts":
			it.kind = "timeout"
			it.failures = 1
		case how == "hanging calls":
			it.callHangs = true
		case i >= 28:
			it.takes = 2500 * time.Millisecond
		}
		w.add(it, w.worker.Order.String())
		w.sendOrder(&yekbar.Message{ID: it.id, Topic: "orders", OrderingKey: it.key, Payload: []byte(it.name)})
	}
}
