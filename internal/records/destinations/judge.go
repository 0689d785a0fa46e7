package destinations

import (
	"fmt"
	"slices"
	"strings"
)

// A Verdict says whether a relay may publish.
type Verdict int

const (
	// Admitted lets it publish.
	Admitted Verdict = iota
	// Behind means that other relays have more routes. They publish its messages, too.
	Behind
	// Undecided means that only the addresses of an unopened publisher can tell.
	Undecided
	// Refused means that it would send messages to other destinations.
	Refused
)

// A Decision is the answer to a relay.
type Decision struct {
	Verdict Verdict
	// Known says that the record has the relay's program.
	Known bool
	// Why explains a refusal, and Refusal is its number, for [FindRefusal].
	Why     string
	Refusal int64

	// next is the record after an admission, or after a person has confirmed a refused relay.
	next Record
}

// judge decides about a relay, without I/O.
func judge(recorded Record, relay Relay) Decision {
	c := compare(recorded.Routes, relay.Routes)
	known := slices.Contains(recorded.Programs, relay.Program)
	d := Decision{Known: known, next: recorded.merged(relay, c)}

	// Only the program that has added a route can say that it is no longer needed.
	needed := slices.ContainsFunc(c.lacking, func(r Route) bool { return r.AddedBy != relay.Program })
	hasOtherRoutes := len(c.added) > 0 || len(c.lacking) > 0
	mayBeAnotherService := !known && namesService(relay.Program) && slices.ContainsFunc(recorded.Programs, namesService)
	programs := strings.Join(recorded.Programs, " and ")

	switch {
	case len(recorded.Routes) == 0:
	case c.conflicts(), hasOtherRoutes && !known, needed && relay.Alone:
		d.refuse(recorded, relay, whyElsewhere(programs, c))
	case len(c.lacking) > 0 && !relay.Alone:
		d.Verdict = Behind
	case mayBeAnotherService && relay.HasUnopened():
		d.Verdict = Undecided
	case mayBeAnotherService && c.unproven:
		// A confirmation keeps both programs, because they may be parts of one service.
		d.Verdict = Refused
		d.Why = fmt.Sprintf("this outbox belongs to %s, and a publisher has no addresses that show whether %s has the same destination", programs, relay.Program)
	}
	return d
}

// refuse refuses a relay whose routes would replace the recorded ones.
func (d *Decision) refuse(recorded Record, relay Relay, why string) {
	d.Verdict = Refused
	d.Why = why
	d.next = Record{}.merged(relay, comparison{})
	if d.Known {
		d.next.Programs = recorded.Programs
	}
}

func whyElsewhere(programs string, c comparison) string {
	topics := "its messages"
	if pattern := c.differing()[0]; pattern != "" {
		topics = fmt.Sprintf("the topics %q", pattern)
	}
	return fmt.Sprintf("this outbox belongs to %s, which sends %s to another destination", programs, topics)
}

// HasUnopened reports whether a publisher of the relay has not connected yet.
func (r Relay) HasUnopened() bool {
	return slices.ContainsFunc(r.Routes, func(r Route) bool { return r.Unopened })
}

// merged returns the record that has the relay's program, routes and addresses, too.
func (r Record) merged(relay Relay, c comparison) Record {
	next := Record{Programs: slices.Clone(r.Programs)}
	if !slices.Contains(next.Programs, relay.Program) {
		next.Programs = append(next.Programs, relay.Program)
	}

	// Equal lists may be written differently. Their relays must not take turns in rewriting them.
	if keepsRoutes := len(r.Routes) > 0 && len(c.differing()) == 0; keepsRoutes {
		next.Routes = slices.Clone(r.Routes)
		for _, p := range c.same {
			next.Routes[p.recorded].learn(relay.Routes[p.own].To)
		}
		return next
	}

	for _, own := range relay.Routes {
		route := Route{Pattern: own.Pattern, To: own.To, AddedBy: relay.Program}
		if i := indexOf(r.Routes, own.Pattern); i >= 0 {
			route.AddedBy = r.Routes[i].AddedBy
		}
		next.Routes = append(next.Routes, route)
	}
	for _, p := range c.same {
		next.Routes[p.own].learn(r.Routes[p.recorded].To)
	}
	return next
}
