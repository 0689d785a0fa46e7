package destinations

import (
	"slices"
	"strings"
)

// A comparison says how the routes of a relay differ from the recorded ones.
type comparison struct {
	same      []pair
	elsewhere []string // patterns whose topics the relay sends to another destination
	added     []string // patterns of routes that only the relay has
	lacking   []Route  // routes that only the record has
	unproven  bool     // in a pair, one route has no addresses
}

// A pair are the indexes of two routes that lead a topic to the same destination.
type pair struct{ recorded, own int }

// compare follows some topics through both lists. So lists that are written differently, but lead
// each topic to the same place, are equal.
func compare(recorded, own []Route) (c comparison) {
	for _, topic := range sampleTopics(slices.Concat(recorded, own)) {
		i := indexFor(recorded, topic)
		j := indexFor(own, topic)
		bothRoute := i >= 0 && j >= 0
		onlyRecorded := i >= 0 && indexOf(own, recorded[i].Pattern) < 0
		onlyOwn := j >= 0 && indexOf(recorded, own[j].Pattern) < 0

		switch {
		case i < 0 && j < 0:
		case bothRoute && shareAnAddress(recorded[i], own[j]):
			c.same = append(c.same, pair{i, j})
		case onlyOwn && !onlyRecorded:
			c.added = append(c.added, own[j].Pattern)
		case onlyRecorded && !onlyOwn:
			c.lacking = append(c.lacking, recorded[i])
		case len(recorded[i].To) == 0 || len(own[j].To) == 0:
			c.same = append(c.same, pair{i, j})
			c.unproven = true
		default:
			c.elsewhere = append(c.elsewhere, own[j].Pattern)
		}
	}
	return c
}

// conflicts reports whether the relay can't be another release of the recorded one. Two services
// may each have a route of its own, beside the same broker for all other topics.
func (c comparison) conflicts() bool {
	return len(c.elsewhere) > 0 || (len(c.added) > 0 && len(c.lacking) > 0)
}

// differing returns the patterns whose topics the two treat differently.
func (c comparison) differing() []string {
	patterns := slices.Concat(c.elsewhere, c.added)
	for _, r := range c.lacking {
		patterns = append(patterns, r.Pattern)
	}
	return patterns
}

// sampleTopics returns a short and a long topic for each route. Their wildcards stay, so only a
// wildcard of another pattern matches them.
func sampleTopics(routes []Route) (topics []string) {
	for _, r := range routes {
		pattern := r.Pattern
		if pattern == "" {
			pattern = ">"
		}

		long := strings.Replace(pattern, ">", strings.Repeat("*.", 16)+"*", 1)
		if IsFilter(pattern) {
			long = strings.Replace(pattern, "#", strings.Repeat("+/", 16)+"+", 1)
		}
		topics = append(topics, pattern, long)
	}
	return topics
}

// indexFor returns the index of a topic's route, or -1.
func indexFor(routes []Route, topic string) int {
	return slices.IndexFunc(routes, func(r Route) bool { return r.Pattern == "" || Matches(r.Pattern, topic) })
}

// indexOf returns the index of the route with this pattern, or -1.
func indexOf(routes []Route, pattern string) int {
	return slices.IndexFunc(routes, func(r Route) bool { return r.Pattern == pattern })
}

func shareAnAddress(a, b Route) bool {
	return slices.ContainsFunc(a.To, func(hash string) bool { return slices.Contains(b.To, hash) })
}
