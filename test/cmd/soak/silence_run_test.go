//go:build linux

package main

import (
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
)

const (
	ordersPerSecond = 2

	// promised is the time in which work must go on. A slower row is marked, and doesn't fail.
	promised = 60 * time.Second
	// recoveryLimit is the time after which work counts as not resumed.
	recoveryLimit = 150 * time.Second
	// shortestWatch outlasts the brokers' leases, whose end brings duplicates.
	shortestWatch = 40 * time.Second
)

// run causes the fault while customers order, and measures the recovery.
func (l *lab) run() row {
	stopCustomers := l.startCustomers(ordersPerSecond)
	l.warmUp()
	if l.cluster {
		l.chooseVictim()
	}
	var controls []*control
	for _, plain := range l.plain {
		controls = append(controls, l.startControl(plain))
	}
	named := l.watchHealth()

	l.logf("the fault begins")
	began := time.Now()
	l.fault(l)
	zero := time.Now()
	l.logf("a working path exists")
	if zero.Sub(began) >= outageTime {
		l.row.LongSilence = true
	}

	l.awaitRecovery(zero)
	stopCustomers()
	l.within(30*time.Second, func() bool { return !slices.ContainsFunc(l.orders(), entry.open) })
	l.row.Named = named()
	for _, c := range controls {
		l.row.Plain = append(l.row.Plain, l.awaitControl(c, zero))
	}

	l.checkReplicas()
	l.countOrders(began, zero)
	l.row.Ran = true
	return l.row
}

// warmUp waits until the shop keeps up, so that a slow start doesn't pass for a fault.
func (l *lab) warmUp() {
	lanes := "yekbar.outbox_lanes"
	if l.driver == mariaDBDriver {
		lanes = "yekbar_outbox_lanes"
	}
	l.until("the relays share the outbox", func() bool {
		return l.count(`SELECT count(DISTINCT owner) FROM `+lanes+` WHERE owner <> ''`) == len(l.hosts)
	})

	l.until("orders are charged without delay", func() bool {
		orders := l.ledger.after(0)
		waits := func(e entry) bool { return e.count[charged] == 0 && e.took() > lateAfter }
		return len(orders) >= 20 && !slices.ContainsFunc(orders, waits)
	})
}

// awaitRecovery waits until no order has been late for a while, and a stopping replica has ended.
func (l *lab) awaitRecovery(zero time.Time) {
	lastLate := zero
	recovered := func() bool {
		if slices.ContainsFunc(l.orders(), func(e entry) bool { return e.open() && e.took() > lateAfter }) {
			lastLate = time.Now()
		}
		if l.stopping != nil && l.stopping.ended() {
			l.row.ExitSeconds = time.Since(zero).Seconds()
			l.logf("%s has ended; its error: %v", l.stopping.Name, l.stopping.Err())
			l.stopping = nil
		}
		return l.stopping == nil && time.Since(lastLate) > calmFor && time.Since(zero) > shortestWatch
	}

	check(l.t, os.RemoveAll(l.file(".stacks")))
	if !l.within(promised, recovered) {
		l.saveStacks()
		l.within(recoveryLimit-promised, recovered)
	}
}

// saveStacks shows what the replicas wait for.
func (l *lab) saveStacks() {
	var text []byte
	for p := range l.hosts {
		var stacks string
		if err := get(l.t.Context(), "http://"+p.Admin+"/stacks", &stacks); err != nil {
			stacks = err.Error()
		}
		text = fmt.Appendf(text, "%s: %s\n", p.Name, stacks)
	}
	check(l.t, os.WriteFile(l.file(".stacks"), text, 0o666))
}

func (l *lab) checkReplicas() {
	if l.stopping != nil {
		l.row.Troubles = append(l.row.Troubles, l.stopping.Name+" does not end")
	}
	for _, p := range l.balancer.all() {
		if p.ended() {
			l.logf("%s has ended by itself: %v", p.Name, p.Err())
			l.row.Troubles = append(l.row.Troubles, p.Name+" has ended")
		}
	}
}

// countOrders fills the row from the ledger.
func (l *lab) countOrders(began, zero time.Time) {
	orders := l.orders()
	check(l.t, os.WriteFile(l.file(".csv"), timesCSV(orders), 0o666))

	// Without keys and without Ask, it is right to leave a call without an answer to a person.
	for number, reason := range l.deadLetters() {
		l.logf("order %d is dead: %s", number, reason)
		if l.release.NoAsk && reason == yekbar.ReasonUnknown {
			l.row.Unknown++
		}
	}
	a := l.ledger.audit()
	l.row.Orders = a.orders
	l.row.Lost = len(a.lost) + len(a.wrongDead) - l.row.Unknown
	l.row.Doubled = len(a.doubled) + len(a.strangers)

	// A dead order has waited until it was seen among the dead letters.
	var living []entry
	for _, e := range orders {
		if e.count[dead] == 0 {
			living = append(living, e)
		} else {
			l.row.Seconds = max(l.row.Seconds, e.first[dead].Sub(zero).Seconds())
		}
	}
	l.row.Seconds = max(l.row.Seconds, measure(phase{kind: outage}, living, began, zero).recovery)
}

// orders brings the ledger up to date. It is called only after the fault, so a step counts only if
// the last primary has it.
func (l *lab) orders() []entry {
	l.readSteps()
	for number := range l.deadLetters() {
		l.ledger.note(number, dead, time.Now(), "")
	}
	return l.ledger.after(0)
}

// readSteps deletes nothing, unlike the soak's. On MariaDB that would wait for a vanished replica's locks.
func (l *lab) readSteps() {
	rows, err := l.db.QueryContext(l.t.Context(), `SELECT id, number, step, at_us, process FROM steps`)
	check(l.t, err)
	defer rows.Close()
	for rows.Next() {
		var (
			id, number int
			done       step
			at         int64
			by         string
		)
		check(l.t, rows.Scan(&id, &number, &done, &at, &by))
		if !l.stepsRead[id] {
			l.stepsRead[id] = true
			l.ledger.note(number, done, time.UnixMicro(at), by)
		}
	}
	check(l.t, rows.Err())
}

// deadLetters returns their reasons, by the number of the order.
func (l *lab) deadLetters() map[int]string {
	reasons := map[int]string{}
	for _, name := range []string{consumerName, effectName} {
		for held, err := range l.store.Held(l.t.Context(), yekbar.HeldFilter{Consumer: name, State: yekbar.StateDead}) {
			check(l.t, err)
			reasons[numberIn(held.Message.Payload)] = held.Reason
		}
	}
	return reasons
}
