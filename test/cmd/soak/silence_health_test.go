//go:build linux

package main

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"sync"
)

// A side is what a problem of Health blames. It is the word of a worker's Health.
type side string

const (
	databaseSide side = "database"
	brokerSide   side = "broker"
	providerSide side = "destination"
)

// problemPattern reads Health as an operator does. It finds the words after the name of a consumer
// or a relay.
var problemPattern = regexp.MustCompile(`(?m)^yekbar/(?:worker: consumer|outbox: relay) \S+: ([^:]+):`)

// synonyms has the relay's words for a side, and those for a worker's bookkeeping in the database.
var synonyms = map[string]side{
	"calls of the database fail":   databaseSide,
	"a destination is unavailable": brokerSide,
	"a call of Publish is blocked": brokerSide,

	"hold": databaseSide, "keys": databaseSide, "parked": databaseSide, "positions": databaseSide, "prune": databaseSide,
}

// sidesIn returns the sides that a text of Health names.
func sidesIn(problems string) []side {
	var sides []side
	for _, match := range problemPattern.FindAllStringSubmatch(problems, -1) {
		named, known := synonyms[match[1]]
		if !known {
			named = side(match[1])
		}
		sides = append(sides, named)
	}
	slices.Sort(sides)
	return slices.Compact(sides)
}

// watchHealth logs each change of a replica's Health. named returns all sides that it has seen so far.
func (l *lab) watchHealth() (named func() []side) {
	var mu sync.Mutex
	seen := map[side]bool{}
	last := map[*process][]side{}

	l.everyTick(func(ctx context.Context) {
		for _, p := range l.balancer.all() {
			var problems string
			if get(ctx, "http://"+p.Admin+"/problems", &problems) != nil {
				continue // the recovery reports a replica that has ended
			}
			sides := sidesIn(problems)
			if !slices.Equal(sides, last[p]) {
				l.logf("Health of %s names %v\n%s", p.Name, sides, problems)
				last[p] = sides
			}

			mu.Lock()
			for _, s := range sides {
				seen[s] = true
			}
			mu.Unlock()
		}
	})

	return func() []side {
		mu.Lock()
		defer mu.Unlock()
		return slices.Sorted(maps.Keys(seen))
	}
}
