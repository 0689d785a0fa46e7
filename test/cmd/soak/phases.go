package main

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
)

const (
	outageTime = 40 * time.Second
	// absence is how long a process stays away. It is longer than the others need to take
	// over, so the process wakes up with work that is no longer its own.
	absence = 75 * time.Second
)

// The longest series come early, so that parallel ones end together.
var allSeries = []series{
	{name: "calm", processes: 3, alone: true, phases: []phase{
		{"steady", noFault, steady, "one order a second, for 100 s"},
		{"idle", noFault, idle, "no orders; statements are counted for a minute"},
	}},
	{name: "processes", processes: 3, phases: []phase{
		{"deploy", partial, func(s *site) { deploy(s, s.release) }, "a rolling deploy"},
		{"deploy-backlog", partial, deployWithBacklog, "quick messages, then 300 of 5 s and a deploy"},
		{"kill", partial, kill(inHandler), "SIGKILL in the consumer's handler"},
		{"freeze", partial, freeze(inHandler), "SIGSTOP in the consumer's handler, for 75 s"},
		{"kill-in-call", partial, kill(inCall), "SIGKILL after the provider has charged"},
		{"freeze-in-call", partial, freeze(inCall), "SIGSTOP after the provider has charged, for 75 s"},
		{"vanish-outbox", partial, vanishInOutbox, "a machine vanishes while it renews the outbox's leases"},
		{"vanish-effects", partial, vanishInEffect, "a machine vanishes while it pauses all calls after a 429"},
		{"cut-off", partial, cutOff, "one process loses the database for 75 s"},
	}},
	{name: "handlers", processes: 3, phases: []phase{
		{"broken-release", outage, brokenRelease, "every handler fails; a rollback begins after 40 s"},
		{"broken-process", partial, brokenProcess, "the handler of one process fails for 150 s"},
		{"failing-tenant", partial, failingTenant, "1,000 messages of one tenant fail for 75 s"},
		{"poison", partial, poison, "a message kills each process that handles it"},
	}},
	{name: "outages", processes: 3, phases: []phase{
		{"database-pause", outage, pauseDatabase, "the database hesitates for 3 s at the first requests"},
		{"database-down", outage, killDatabase, "PostgreSQL is killed, and starts after 40 s"},
		{"broker-down", outage, killBroker, "NATS is killed, and starts after 40 s"},
		{"provider-down", outage, closeProvider, "the provider's port is closed for 40 s"},
		{"provider-429", outage, refuseCalls(http.StatusTooManyRequests), "the provider answers 429 with Retry-After: 5 for 40 s"},
		{"provider-503", outage, refuseCalls(http.StatusServiceUnavailable), "the provider answers 503 for 40 s"},
	}},
	{name: "no-keys", processes: 3, release: release{NoKeys: true}, phases: []phase{
		{"kill-no-keys", partial, kill(inCall), "kill-in-call at a provider without idempotency keys"},
		{"freeze-no-keys", partial, freeze(inCall), "freeze-in-call at a provider without idempotency keys"},
	}},
	{name: "ordered", processes: 1, release: release{ByKey: true}, phases: []phase{
		{"hot-key", partial, hotKey, "one process gets 800 messages of 50 ms with one key"},
	}},
	{name: "scaling", processes: 1, phases: []phase{
		{"join", partial, join, "two processes join one that has 96 messages of 5 s"},
	}},
}

func steady(s *site) {
	stop := s.startCustomers(1)
	s.sleep(10 * time.Second) // the first orders open connections and prepare statements
	warm := len(s.orders())
	s.sleep(100 * time.Second)
	stop()
	orders := s.finishOrders()[warm:]
	spread := func(of func(entry) time.Duration) string {
		return fmt.Sprintf("p50 %.2f s, p99 %.2f s", percentile(orders, 50, of), percentile(orders, 99, of))
	}
	s.remark = fmt.Sprintf("%d orders, from request to payment: %s", len(orders), spread(entry.took))
	for _, part := range stages {
		s.remark += fmt.Sprintf("\n    %s: %s", part.name, spread(part.took))
	}
}

func idle(s *site) {
	const counted = time.Minute // a multiple of the shop's intervals
	s.exec(`CREATE EXTENSION pg_stat_statements`)
	s.sleep(25 * time.Second) // the pauses between polls grow to their limit
	s.exec(`SELECT pg_stat_statements_reset()`)
	s.sleep(counted)
	var (
		count float64
		list  string
	)
	s.check(s.db.QueryRow(s.ctx, `
		SELECT sum(calls), string_agg(calls || ' ' || regexp_replace(query, '\s+', ' ', 'g') || E'\n', '' ORDER BY calls DESC)
		FROM pg_stat_statements
		WHERE query NOT LIKE '%pg_stat_statements%'`).Scan(&count, &list))
	s.check(os.WriteFile(s.files+"-statements.txt", []byte(list), 0o666))
	s.remark = fmt.Sprintf("%.1f statements a second from all processes, with %.1f MiB of live heap in the largest",
		count/counted.Seconds(), mebibytes(s.largestMemory().Live))
}

func deploy(s *site, r release) {
	for _, old := range s.balancer.all() {
		s.sleep(3 * time.Second)
		s.replace(old, r)
	}
}

// slowAfterQuick lets each worker's prefetch grow on quick messages, and then imports n slow ones.
func slowAfterQuick(s *site, n int) {
	s.importOrders(400*len(s.balancer.all()), order{Culprit: true})
	s.finishOrders()
	s.importOrders(n, order{Work: 5 * time.Second})
}

func deployWithBacklog(s *site) {
	slowAfterQuick(s, 300)
	deploy(s, s.release)
	s.remark = "the handlers alone need 35 s"
}

func join(s *site) {
	slowAfterQuick(s, 96)
	second, third := s.start(s.release), s.start(s.release)
	shares := map[string]int{}
	for _, e := range s.finishOrders() {
		if e.Work > 0 {
			shares[e.handler]++
		}
	}
	s.remark = fmt.Sprintf("the new processes handled %d and %d of the 96 messages", shares[second.Name], shares[third.Name])
}

// inHandler returns a process that is in the transaction of a message.
func inHandler(s *site) *process {
	o := s.importOrders(1, order{Work: time.Second})
	all, i := s.balancer.all(), -1
	s.until("a handler to begin", func() bool {
		i = slices.IndexFunc(all, func(p *process) bool { return slices.Contains(p.Lines(), o.id()) })
		return i >= 0
	})
	return all[i]
}

// inCall returns a process whose call the provider has charged, and not answered yet.
func inCall(s *site) *process {
	all, name := s.balancer.all(), receive(s.script, "a call to the provider", s.provider.callers)
	return all[slices.IndexFunc(all, func(p *process) bool { return p.Name == name })]
}

func kill(victim func(*site) *process) func(*site) {
	return func(s *site) {
		p := victim(s)
		s.check(p.Kill())
		s.balancer.remove(p)
		s.start(s.release)
	}
}

func freeze(victim func(*site) *process) func(*site) {
	return func(s *site) {
		p := victim(s)
		p.Signal(syscall.SIGSTOP)
		s.balancer.remove(p)
		s.sleep(absence)
		p.Signal(syscall.SIGCONT)
		s.balancer.add(p)
	}
}

func vanishInOutbox(s *site) { vanish(s, `UPDATE \S*outbox_lanes`) }

// vanishInEffect leaves the row locked that every call needs for its turn.
func vanishInEffect(s *site) {
	s.provider.throttled.Store(s.balancer.youngest().Name)
	vanish(s, `(?s)UPDATE \S*effect_rates.*paused_until_us = `)
}

// vanish stops the youngest process before it commits a statement that matches the pattern.
// The servers see none of its connections end until the shop has recovered.
func vanish(s *site, pattern string) {
	p, matches := s.balancer.youngest(), regexp.MustCompile(pattern).MatchString
	fault := p.network.Arm(proxy.Fault{Do: proxy.SilentBefore, On: func(m proxy.Message) bool {
		return slices.ContainsFunc(m.Commits, matches)
	}})
	receive(s.script, "the commit of a statement like "+pattern, fault.Fired())
	p.Signal(syscall.SIGSTOP)
	s.balancer.remove(p)
	s.start(s.release)
	s.awaitCalm()
	s.check(p.Kill())
	p.network.CutAll()
}

func cutOff(s *site) {
	p := inHandler(s)
	p.network.Down()
	s.sleep(absence)
	p.network.Up()
}

func brokenRelease(s *site) {
	deploy(s, release{Broken: true})
	s.sleep(outageTime)
	deploy(s, s.release)
}

func brokenProcess(s *site) {
	p := s.replace(s.balancer.youngest(), release{Broken: true})
	s.sleep(2 * absence)
	s.replace(p, s.release)
}

func failingTenant(s *site) {
	s.importOrders(1000, order{Culprit: true, FailUntil: time.Now().Add(absence)})
	s.sleep(absence)
}

func hotKey(s *site) {
	s.importOrders(800, order{Culprit: true, Customer: "wholesaler", Work: 50 * time.Millisecond})
	s.finishOrders()
}

// poison replaces each process that ends, until the message is dead.
func poison(s *site) {
	o := s.importOrders(1, order{Culprit: true, Poison: true})
	kills := 0
	s.until("the poison message to become a dead letter", func() bool {
		for _, p := range s.balancer.all() {
			if p.ended() {
				kills++
				s.balancer.remove(p)
				s.start(s.release)
			}
		}
		return slices.ContainsFunc(s.orders(), func(e entry) bool { return e.Number == o.Number && e.finished() })
	})
	s.remark = fmt.Sprintf("the message killed %d processes", kills)
}

// pauseDatabase must be the first phase of its series, when no process has served a request.
func pauseDatabase(s *site) {
	s.check(s.postgres.Pause())
	s.sleep(3 * time.Second)
	s.check(s.postgres.Resume())
}

func killDatabase(s *site) {
	inCall(s)
	s.check(s.postgres.Kill())
	s.sleep(outageTime)
	s.check(s.postgres.Restart())
	s.db.Reset()
}

func killBroker(s *site) {
	inHandler(s)
	s.check(s.nats.Kill())
	s.sleep(outageTime)
	s.check(s.nats.Restart())
}

func closeProvider(s *site) {
	s.stopProvider()
	s.sleep(outageTime)
	s.startProvider()
}

func refuseCalls(status int32) func(*site) {
	return func(s *site) {
		s.provider.refusal.Store(status)
		s.sleep(outageTime)
		s.provider.refusal.Store(0)
	}
}
