package main

import (
	"fmt"
	"slices"
	"strings"
)

// A benchCase is one question, and gets one table.
type benchCase struct {
	name, about string
	trials      func() []trial
}

// A trial measures one row of a table.
type trial struct {
	name  string
	store storeKind
	run   func(*site)
}

var cases = []benchCase{
	{"idle", "the start of one replica, and then three replicas without messages", idleTrials},
	{"message", "messages that each send one, beside 10 idle effects", messageTrials},
	{"locked", "some of 30 consumers wait for a locked row", lockedTrials},
	{"backlog", "30 consumers have a backlog, and handlers take 200 ms", backlogTrials},
	{"flood", "one tenant has planned many calls of 200 ms", floodTrials},
	{"prune", "a pass through 30 days of claims, and the minute after a restart", pruneTrials},
	{"snapshot", "many effects have finished since a report took its snapshot", snapshotTrials},
	{"dead", "a count of no dead messages, among many held ones", deadTrials},
}

// allCases also has those that run only if they are named.
var allCases = slices.Concat(cases, []benchCase{overloadCase})

func findCases(names string) (found []benchCase, err error) {
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(allCases, func(c benchCase) bool { return c.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no case %q", name)
		}
		found = append(found, allCases[i])
	}
	return found, nil
}

// onEachPool returns trials with both stores for PostgreSQL, on a small pool and a larger one.
func onEachPool(prefix string, run func(s *site, pool int)) (trials []trial) {
	for _, store := range []storeKind{pgxStore, sqlStore} {
		for _, pool := range []int{4, 20} {
			trials = append(trials, trial{fmt.Sprintf("%s%s, pool of %d", prefix, store, pool), store, func(s *site) { run(s, pool) }})
		}
	}
	return trials
}

// inTwoSizes returns trials with a large table, and with a tenth of it.
func inTwoSizes(store storeKind, large int, run func(s *site, rows int)) []trial {
	return []trial{
		{string(store) + ", small", store, func(s *site) { run(s, s.size(large/10)) }},
		{string(store) + ", large", store, func(s *site) { run(s, s.size(large)) }},
	}
}
