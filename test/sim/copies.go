package sim

import (
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// With the feature "copies", all processes get a failing message at the same moment, as replicas
// with a subscription each do. Most methods of this file need the world's lock.

// sendCopies publishes copies of a new message that is going to fail.
func (w *world) sendCopies(it *item, m *yekbar.Message) {
	fails := it.kind == "flaky" || it.kind == "poison" || it.kind == "panic"
	if !w.on["copies"] || !fails || w.items[it.name] != it {
		return
	}

	it.hasCopies = true
	for range 2 * w.processes {
		again := *m
		again.Header = slices.Clone(m.Header)
		w.sendOrder(&again)
	}
}

// Attempt reports each of these copies as a redelivery, as a broker does after its restart. It needs
// no lock, because hasCopies is set before the message is sent.
func (d *delivery) Attempt() (n int, redelivered bool) {
	n, redelivered = d.Delivery.Attempt()
	return n, redelivered || d.it.hasCopies
}

// checkStartRecord checks a start record that the database has written. A record that expires at once
// counts a crash. So the process of the record before it must have ended, or lost its delivery.
func (p *process) checkStartRecord(id string, lasts time.Duration, earlier storage.Attempts) {
	it := p.items[bare(id)]
	if it == nil {
		return
	}

	other := it.startedBy
	isOthersCopy := func(d *delivery) bool { return d.from.p == other && !d.settled && !d.lost() }
	otherIsAlive := other != nil && other != p && !other.dead && other.troubledAt.Before(it.startedAt)
	if otherIsAlive && slices.ContainsFunc(p.deliveries[it.id], isOthersCopy) {
		p.occurred("a suspect has a copy in another process")
		if lasts == 0 {
			p.violate("crash", "%s counts a crash of %s, but its copy is in the live process %s", p.name, it.name, other.name)
		}
	}

	if !earlier.Running {
		it.startedBy = p
		it.startedAt = time.Now()
	}
}
