package sim

import (
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// A restoration is the course of a run's only restore.
type restoration struct {
	backupAt        time.Time
	backupHasEffect bool
	traffic         int // messages that came during the second part of the recovery
	lostClaims      bool
	looksRestored   bool // a person has skipped an offset, and has not said so yet
	alarmed         bool // a worker has raised the alarm, and no command has ended it
	restored        bool // until the first part of the recovery has succeeded
	recovering      bool // until the second part has
}

// A backup has a copy of the database, and what the checks knew of it.
type backup struct {
	db     *Database
	memory memory
	items  map[*item]item
}

// restore makes a backup, and later loses the database. The recovery may end in the calm.
func (w *world) restore() {
	var s survivor
	if w.on["survivor"] {
		s = w.startSurvivor()
		w.pause(20 * w.latency) // its claim is made before the backup, or after it
	}
	b := backup{items: map[*item]item{}}
	w.locked(func() {
		w.log("*** a backup is made")
		b.db, b.memory, w.backupAt, w.backupHasEffect = w.orders.db.backup(), w.memory, time.Now(), w.memory.started[effectRole] != nil
		for _, it := range w.items {
			b.items[it] = *it
		}
		w.publish()
	})
	w.pause(30 * time.Second)
	var requests []*item
	var restoredAt time.Time
	w.whileHalted(func() {
		var lost *Database
		w.locked(func() {
			lost, restoredAt = w.orders.db, time.Now()
			requests = w.goBack(b)
		})
		w.startOnDump()
		w.withPausesToBeSafe(func() {
			if s.process != nil {
				s.outlive()
			}
			lost.close()
			w.startTooEarly()
		})
		w.beginRecovery()
		w.locked(func() { w.restored = false })
	})
	w.locked(func() {
		for _, it := range requests {
			w.occurred("a client repeats a lost request")
			it.discarded = false
			w.clients++
			go w.client(it)
		}
	})
	go w.meddleDuringAlarm()
	if w.on["pause"] && w.oneIn(2) {
		w.pauseAll()
	}
	go w.finishRecovery(restoredAt)
}

// goBack restores the backup. It returns the requests that are lost. It needs the lock.
func (w *world) goBack(b backup) (requests []*item) {
	w.log("*** the database is restored")
	w.orders.db, w.memory, w.restored, w.recovering = b.db, b.memory, true, true
	b.db.isCopy = w.on["dump"]
	for _, it := range slices.DeleteFunc(w.sortedItems(), (*item).inLedger) { // the ledger has its own database
		was, known := b.items[it]
		switch {
		case it.is("r"): // it stays published
			was.done = it.done
		case it.is("h") && it.done > was.done:
			requests = append(requests, it)
		case it.is("m") && (it.done > was.done || it.held && !was.held):
			w.lostClaims = true
		}
		it.state, it.permitted, it.unclear = was.state, was.permitted, min(it.unclear, 1+was.permitted)
		// The broker has only messages. Rows, effects and requests that the backup lacks are gone.
		if it.is("h") || !known && !it.is("m") {
			it.discarded, it.excused = true, true
		}
	}
	return requests
}

// deliverAgain waits until some claims are deleted. Then the broker delivers all messages
// again, and none may take effect twice.
func (w *world) deliverAgain() {
	w.pause(2 * retention)
	w.whileHalted(func() {
		w.locked(func() { w.log("*** the broker is rewound to its beginning") })
		must.Get(0, w.orders.positioner().Rewind(background, w.ownBeginning()))
	})
}

// whileHalted kills all processes but a survivor, and calls f when nothing is on its way any more.
func (w *world) whileHalted(f func()) {
	w.locked(func() {
		w.halted = true
		for _, p := range w.all {
			if !p.sheltered {
				p.suffer("kill")
			}
		}
	})
	sleep(time.Minute)
	f()
	w.locked(func() { w.halted = false })
}
