package sim

import "time"

// In a flood, webhooks come twice as fast as the handlers can apply them. The first handlers stall,
// as behind a lock, and the flood lasts much longer than that stall.

const (
	floodStall = 2 * time.Second
	floodLasts = 12 * time.Second

	// floodPrefix begins the names of a flood's events.
	floodPrefix = "f"

	// floodTakes is how long the handler takes for an event of a flood.
	floodTakes = 500 * time.Millisecond
)

// floodSlots returns how many handlers a process can run. One connection is left for parking.
func (w *world) floodSlots() int {
	if w.connections > 0 {
		return min(w.worker.Concurrency, w.connections-1)
	}
	return w.worker.Concurrency
}

// A flood is the state of the last flood. The world's lock guards it.
type flood struct {
	began   time.Time
	handled map[*item]bool // the events whose handlers have begun after the stall
}

// handle notes that the handler of a flood's event begins, and returns how long it takes.
func (f *flood) handle(it *item) time.Duration {
	stallLeft := floodStall - time.Since(f.began)
	if stallLeft > 0 {
		return stallLeft + floodTakes
	}
	f.handled[it] = true
	return floodTakes
}

// sendFlood sends a flood to a process. It returns false if the process doesn't receive all of it.
func (w *world) sendFlood(p *process) (complete bool) {
	began := time.Now()
	w.locked(func() {
		w.log("*** a flood begins")
		w.flood = flood{began: began, handled: map[*item]bool{}}
	})

	for complete = true; complete && time.Since(began) < floodLasts; {
		w.locked(func() {
			complete = p.receivesWebhooks()
			if complete {
				p.hooks.send(w.newItem(floodPrefix, "", ""))
			}
		})
		sleep(floodTakes / time.Duration(2*w.floodSlots()))
	}
	return complete
}

// floodInStorm lets a flood meet all kinds of faults.
func (w *world) floodInStorm() {
	var p *process
	w.locked(func() { p = w.live[w.random.IntN(w.slots)] })
	w.sendFlood(p)
}

// floodInCalm checks that an overloaded consumer keeps 80 % of its best rate.
func (w *world) floodInCalm() {
	// The effects of the last faults must have passed, and only one process must be left.
	sleep(2 * time.Minute)

	var p *process
	w.locked(func() { p = w.live[0] })
	complete := w.sendFlood(p)

	// Batches that need each other's rows fail, and waste the handlers' time.
	if !complete || w.on["crowded"] {
		return
	}

	// A transaction has three calls to the database. The stalled handlers end first.
	best := w.floodSlots() * int((floodLasts-floodStall-floodTakes)/(floodTakes+3*w.latency))
	w.locked(func() {
		w.occurred("a flood outlasts a stall")
		if handled := len(w.flood.handled); handled < best*8/10 {
			w.violate("overload", "%s has handled %d events of a flood, and could have handled %d", p.name, handled, best)
		}
	})
}
