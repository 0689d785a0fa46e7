package main

import (
	"fmt"
	"time"
)

// overloadCase runs only if it is named, because its rows must not share the processors.
var overloadCase = benchCase{"overload", "twice the best rate; make bench-overload runs it", overloadTrials}

const (
	farAway = 15 * time.Millisecond // what a distant database adds to each round trip

	warmUp       = time.Second
	bestRateTime = 3 * time.Second

	// This outlasts the senders' patience, and the 14 s for which a webhook's request can stay open.
	overloadTime = 16 * time.Second
)

// A door is a way by which messages enter the service.
type door string

const (
	webhookDoor     door = "webhooks"
	pushDoor        door = "push"
	limitedPushDoor door = "push with a delivery limit"
	mqttDoor        door = "MQTT"
	keysDoor        door = "HTTP keys"
	relayDoor       door = "relay"
)

func overloadTrials() (trials []trial) {
	for _, d := range []door{webhookDoor, pushDoor, limitedPushDoor, mqttDoor, keysDoor, relayDoor} {
		trials = append(trials,
			trial{fmt.Sprint(d, ", loopback"), pgxStore, func(s *site) { measureOverload(s, d, 0) }},
			trial{fmt.Sprint(d, ", 15 ms"), pgxStore, func(s *site) { measureOverload(s, d, farAway) }},
		)
	}
	return append(trials, trial{"60 webhooks a second and a lock, 15 ms", pgxStore, measureLock})
}

func measureOverload(s *site, d door, latency time.Duration) {
	t := s.startTraffic(d, latency, usualPool)

	stop := t.keepBusy()
	s.pause(warmUp)
	best := t.rateOver(bestRateTime)
	stop()
	if _, ok := t.awaitNormal(); !ok || best == 0 {
		s.Fatal("the service doesn't keep up with senders that wait for it")
	}
	s.row.add("best rate", int(best))

	// In the first half, buffers fill and the first senders give up.
	stop = t.offer(2 * best)
	s.pause(overloadTime / 2)
	rate := t.rateOver(overloadTime / 2)
	stop()
	t.report(rate, best)
}

// measureLock offers a rate that the service can apply, and stalls its handlers once.
func measureLock(s *site) {
	const (
		offered     = 60
		defaultPool = 4 // of pgx, on up to four cores
	)
	t := s.startTraffic(webhookDoor, farAway, defaultPool)

	stop := t.offer(offered)
	s.pause(2 * time.Second)
	s.exec(fmt.Sprintf("DO $$BEGIN LOCK TABLE applied IN SHARE MODE; PERFORM pg_sleep(%f); END$$", 2*s.options.scale))
	s.pause(overloadTime / 2)
	rate := t.rateOver(overloadTime / 2)
	stop()

	s.row.add("best rate", offered)
	t.report(rate, offered)
}
