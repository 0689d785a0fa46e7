package main

import (
	"fmt"
	"time"
)

// This file has the cases about a service with many parts.

const (
	wideConsumers = 30
	wideEffects   = 10
	replicas      = 3
	usualPool     = 20
)

func idleTrials() (trials []trial) {
	addYekbar := func(store storeKind, consumers int) {
		c := replicaConfig{Consumers: consumers, Effects: consumers / 3}
		trials = append(trials, trial{fmt.Sprintf("%s, consumers: %d, effects: %d", store, c.Consumers, c.Effects), store, func(s *site) {
			measureIdle(s, func() int { return s.start(c).pid })
		}})
	}

	for _, consumers := range []int{1, 10, wideConsumers} {
		addYekbar(pgxStore, consumers)
		queues := consumers + consumers/3
		trials = append(trials, trial{fmt.Sprintf("River, queues: %d", queues), pgxStore, func(s *site) { measureIdle(s, s.prepareRiver(queues)) }})
	}
	addYekbar(sqlStore, wideConsumers)
	addYekbar(mariaDBStore, wideConsumers)
	return trials
}

// measureIdle counts the start of the second replica, which finds its consumers registered, as
// it does in a deploy.
func measureIdle(s *site, start func() (pid int)) {
	first := start()
	s.pause(5 * time.Second)
	starting := s.count("start", func() {
		start()
		s.pause(time.Second)
	})
	s.row.add("statements of a start", starting.statements)

	for range replicas - 2 {
		start()
	}
	s.pause(20 * time.Second)
	idle := s.count("idle", func() { s.pause(time.Minute) })
	s.row.add("MB a replica", residentMB(first))
	s.addCost("/s", idle, idle.seconds)
}

func messageTrials() (trials []trial) {
	for _, store := range []storeKind{pgxStore, sqlStore, mariaDBStore} {
		trials = append(trials, trial{string(store), store, func(s *site) {
			r := s.start(replicaConfig{Consumers: 1, Effects: wideEffects, Rate: 5, Sends: true})
			s.pause(5 * time.Second)

			var got outcome
			used := s.count("messages", func() { got = r.load(20 * time.Second) })
			s.addCost(" a message", used, float64(got.Messages.Count))
			s.row.add("p99 of messages", got.Messages)
		}})
	}
	return trials
}

func lockedTrials() (trials []trial) {
	for _, locked := range []int{1, 2} {
		trials = append(trials, onEachPool(fmt.Sprint(locked, " locked, "), func(s *site, pool int) {
			s.exec("CREATE TABLE account AS SELECT 1 AS n")
			s.keepOpen("UPDATE account SET n = 0")

			r := s.start(replicaConfig{Pool: pool, Consumers: wideConsumers, Effects: wideEffects, Rate: 3, Locked: locked, Requests: true})
			s.pause(5 * time.Second) // the other trials start too

			var got outcome
			s.count("locked", func() { got = r.load(45 * time.Second) })
			s.row.add("p99 of other consumers", got.Messages)
			s.row.add("p99 of requests", got.Requests)
			s.row.add("not ready", got.share(got.NotReady))
		})...)
	}
	return trials
}

func backlogTrials() []trial {
	return onEachPool("", func(s *site, pool int) {
		r := s.start(replicaConfig{Pool: pool, Consumers: wideConsumers, Effects: wideEffects, Backlog: s.size(200), Work: 200 * time.Millisecond, Requests: true})

		var got outcome
		used := s.count("backlog", func() { got = r.load(45 * time.Second) })
		s.row.add("messages/s", float64(got.Applied)/used.seconds)
		s.row.add("not ready", got.share(got.NotReady))
		s.row.add("unhealthy", got.share(got.Unhealthy))
		s.row.add("p99 of requests", got.Requests)
		s.row.add("MB", residentMB(r.pid))
	})
}

func floodTrials() []trial {
	flood := func(s *site, tenants bool) {
		calls := s.size(100_000)
		r := s.start(replicaConfig{Consumers: 1, Effects: 1, Rate: 5, Plans: true, Flood: calls, Call: 200 * time.Millisecond, Tenants: tenants})

		var got outcome
		s.count("flood", func() { got = r.load(20 * time.Second) })
		s.row.add("planned calls", calls)
		s.row.add("p99 of other tenants' calls", got.Calls)
	}
	return []trial{
		{"pgxstore, without Tenant", pgxStore, func(s *site) { flood(s, false) }},
		{"pgxstore, with Tenant", pgxStore, func(s *site) { flood(s, true) }},
	}
}
