package sim

import (
	"slices"

	"github.com/yekbar-go/yekbar/broker"
)

// The methods of this file need the world's lock.

// countDeliveries counts deliveries when the broker sends them, also those that never arrive.
// The copies of a message count together.
func (w *world) countDeliveries(from *subscription, ds []broker.Delivery) {
	for _, d := range ds {
		it := w.itemIn(d)
		if it.sent++; from.caps.MaxAttempts > 0 && it.sent >= from.caps.MaxAttempts {
			w.log("%s may have had its last delivery", it.name)
			it.spent, it.excused, it.outOfLine = true, true, true
		}
	}
}

// checkFarFromLimit checks a handler that begins. If the process has got its message only
// near the broker's delivery limit, the database must have it, or must have refused it.
func (p *process) checkFarFromLimit(it *item) {
	if p.caps.MaxAttempts == 0 || !it.is("m") || it.held || it.done > 0 || p.about(it.id).unstored > 0 {
		return
	}
	far := func(d *delivery) bool {
		n, redelivered := d.Attempt()
		return d.from.p == p && (!redelivered || n > 0 && n < p.caps.MaxAttempts/2)
	}
	if !slices.ContainsFunc(p.deliveries[it.id], far) {
		p.violate("limit", "%s runs near the broker's delivery limit, and nobody has tried to store it", it.name)
	}
}
