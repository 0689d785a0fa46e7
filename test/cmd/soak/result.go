package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A stage is a part of an order's way through the shop.
type stage struct {
	name     string
	from, to step
}

var stages = [...]stage{{"request", sent, accepted}, {"outbox", accepted, published}, {"consumer", published, reserved}, {"effect", reserved, paid}}

func (s stage) took(e entry) time.Duration { return e.between(s.from, s.to) }

// A result has the figures of a phase. Times are in seconds.
type result struct {
	phase
	lasted       float64 // the fault's cause
	recovery     float64 // see kind
	longest      [len(stages)]float64
	orders, late int // without culprits
	unfinished   int
	memory       memory
	remark       string
}

// measure returns the result of a fault that lasted from began to ended.
func measure(p phase, orders []entry, began, ended time.Time) result {
	r := result{phase: p, lasted: ended.Sub(began).Seconds()}
	for _, e := range orders {
		if !e.finished() {
			r.unfinished++
		}
		if e.Culprit {
			continue
		}
		r.orders++
		late := e.took() > lateAfter
		if late {
			r.late++
		}
		switch {
		case p.kind != outage:
			r.recovery = max(r.recovery, e.took().Seconds())
		case late || e.first[sent].Before(ended):
			r.recovery = max(r.recovery, e.end().Sub(ended).Seconds())
		}
		for i, part := range stages {
			r.longest[i] = max(r.longest[i], part.took(e).Seconds())
		}
	}
	return r
}

// seconds returns the time to recover as the report shows it.
func (r result) seconds() string {
	switch {
	case r.unfinished > 0:
		return "never"
	case r.kind == partial && r.lasted >= absence.Seconds() && r.recovery > r.lasted-calmFor.Seconds():
		return fmt.Sprintf("%.1f+", r.recovery) // a longer fault would have taken longer
	}
	return fmt.Sprintf("%.1f", r.recovery)
}

// summary is the line of progress at the end of a phase.
func (r result) summary() string {
	switch {
	case r.unfinished > 0:
		return fmt.Sprintf("%d orders are not finished", r.unfinished)
	case r.kind == noFault:
		line, _, _ := strings.Cut(r.remark, "\n")
		return line
	}
	return "recovered in " + r.seconds() + " s"
}

// percentile returns the seconds that p per cent of the orders don't exceed.
func percentile(orders []entry, p int, of func(entry) time.Duration) float64 {
	if len(orders) == 0 {
		return 0
	}
	times := make([]time.Duration, len(orders))
	for i, e := range orders {
		times[i] = of(e)
	}
	slices.Sort(times)
	return times[min(len(times)*p/100, len(times)-1)].Seconds()
}
