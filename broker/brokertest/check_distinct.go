package brokertest

import (
	"slices"

	"github.com/yekbar-go/yekbar/broker"
)

var distinctChecks = []check{
	{name: "only sources of one subscription share a queue ID", run: distinct},
}

func distinct(e *env) {
	// Each source is closed before the next, because a subscription may allow only one.
	idsOf := func(s broker.Source) []string {
		d, ok := s.(broker.Distinct)
		if !ok {
			panic(skipped("the source is no broker.Distinct"))
		}
		ids := d.QueueIDs()
		e.must(s.Close(e.ctx), "Source.Close")
		return ids
	}
	first := idsOf(e.sources[0])
	shared := func(id string) bool { return slices.Contains(first, id) }
	if second := idsOf(e.source()); !slices.ContainsFunc(second, shared) {
		e.fail("two sources of one subscription have the queue IDs %q and %q, want one in common", first, second)
	}
	e.f = e.f.another()
	if other := idsOf(e.source()); slices.ContainsFunc(other, shared) {
		e.fail("sources of two subscriptions have the queue IDs %q and %q, want none in common", first, other)
	}
}
