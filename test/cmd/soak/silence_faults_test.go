//go:build linux

package main

import (
	"slices"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/island"
)

func failover(l *lab) {
	l.network.Vanish(l.primary)
	l.sleep(outageTime)
	l.promote()
	l.publish(databaseName, l.primary.URL())
}

// failoverInCommit lets COMMITs wait for a paused standby. Its kernel has received them, so they
// take effect, but the shop never gets their answers.
func failoverInCommit(l *lab) {
	check(l.t, l.follower.Pause())
	l.until("two COMMITs wait for the standby", func() bool { return l.count(l.engine.waitingCommits) >= 2 })
	l.network.Vanish(l.primary)
	check(l.t, l.follower.Resume())

	l.sleep(outageTime)
	l.promote()
	l.publish(databaseName, l.primary.URL())
}

// switchover leaves a read-only server at the old address. The name moves late.
func switchover(l *lab) {
	l.engine.switchOver(l)
	l.sleep(outageTime)
	l.publish(databaseName, l.primary.URL())
}

func poolerVanishes(l *lab) {
	l.network.Vanish(l.pgBouncer)
	l.sleep(outageTime)
	l.startPooler()
}

func nodeVanishes(l *lab) { l.network.Vanish(l.nodes[0]) }

// brokerMoves gives a broker another address. It keeps its data, as a rescheduled pod does.
func brokerMoves(l *lab) {
	l.network.Silence(l.network.Lookup(brokerName))
	l.sleep(outageTime)
	l.publish(brokerName, l.nodes[0].URL())
}

// providerMoves goes silent between a charge and its answer.
func providerMoves(after time.Duration) func(*lab) {
	return func(l *lab) {
		l.replicaInCall()
		l.network.Silence(l.network.Lookup(providerName))
		l.sleep(after)
		l.publish(providerName, l.providerURL)
	}
}

// vanishInLockQueue holds a row until ten handlers of one replica wait for it. That replica
// vanishes, so each of its transactions can get the row in turn, and never commits.
func vanishInLockQueue(l *lab) {
	// The victim works alone, so that all waiting handlers are its own.
	replicas := l.balancer.all()
	victim, other := replicas[0], replicas[1]
	l.balancer.remove(other)
	check(l.t, other.Terminate())

	tx, err := l.db.BeginTx(l.t.Context(), nil)
	check(l.t, err)
	_, err = tx.ExecContext(l.t.Context(), takeStock)
	check(l.t, err)
	stopRush := l.startCustomers(5)
	l.until("ten handlers wait for the row", func() bool { return l.count(l.engine.waitingForStock) >= 10 })
	stopRush()

	l.cutOff(victim)
	check(l.t, victim.Kill())
	check(l.t, tx.Rollback())
	l.startReplica()
}

// oneLosesBroker leaves the other replica, which can publish the whole outbox.
func oneLosesBroker(l *lab) {
	victim := l.balancer.youngest()
	l.network.Cut(l.hosts[victim], l.network.Lookup(brokerName))
	l.row.LongSilence = true
}

func terminateInPartition(l *lab) {
	victim := l.replicaInCall()
	l.cutOff(victim)
	l.sleep(5 * time.Second) // by now each part waits for an answer
	victim.Signal(syscall.SIGTERM)
	l.stopping = victim
}

func natForgets(l *lab) { l.network.ForgetConnections() }

func (l *lab) cutOff(p *process) {
	l.network.Cut(l.hosts[p], island.Everywhere)
	l.balancer.remove(p)
}

// replicaInCall returns a replica whose call the provider has charged, and not answered yet.
func (l *lab) replicaInCall() *process {
	var name string
	select {
	case name = <-l.provider.callers:
	case <-time.After(patience):
		l.t.Fatal("no replica calls the provider")
	}
	all := l.balancer.all()
	return all[slices.IndexFunc(all, func(p *process) bool { return p.Name == name })]
}
