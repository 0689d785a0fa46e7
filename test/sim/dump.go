package sim

import (
	"context"
	"time"
)

// With the feature "dump", the restored database shows that it is a copy, as a dump of PostgreSQL
// does. Then nothing may be sent before the recovery, not even by a process without a consumer.

// startOnDump runs a process that has an effect and a relay, but no consumer that could notice
// the restore.
func (w *world) startOnDump() {
	var p *process
	w.locked(func() {
		if !w.orders.db.isCopy {
			return
		}
		r := w.releases[0]
		r.onlySends = true
		p = w.newProcess(0, w.nextName("d"), r)
		p.exposed = pick(w.random, true, false)
		w.occurred("a process starts on a dump")
	})
	if p == nil {
		return
	}

	select {
	case <-p.start():
	case <-p.killed:
	case <-time.After(40 * time.Second):
	}
	w.locked(func() { p.suffer("kill") })
	sleep(time.Minute) // its requests end
}

// checkNoCopy checks a process that calls or publishes. It needs the lock.
func (p *process) checkNoCopy(id string) {
	if p.db.isCopy {
		p.violate("copy", "%s sends %s from a loaded dump", p.name, id)
	}
}

func (s store) IsCopy(ctx context.Context) (bool, error) {
	return call(ctx, s.p, reads, "read-copy", func(context.Context) (isCopy bool, _ error) {
		s.p.locked(func() { isCopy = s.isCopy })
		return isCopy, nil
	})
}

func (s store) AcceptCopy(ctx context.Context) error {
	return do(ctx, s.p, writes, "accept-copy", func(context.Context) error {
		s.p.locked(func() { s.isCopy = false })
		return nil
	})
}
