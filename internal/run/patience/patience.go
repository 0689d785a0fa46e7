// Package patience chooses the next caller of an overloaded line.
//
// If more callers come than can be served, the oldest one is always about to give up. Serving it
// wastes the work, and a cancelled transaction also costs its connection. So a line that keeps its
// order completes almost nothing. But a line that serves the newest caller first would starve the
// old ones even in a burst that all of them can wait for.
//
// So a line keeps its order until a caller gives up while it is served. That shows how long callers
// wait. From then on, the line passes over those who have waited about so long.
package patience

import (
	"sort"
	"time"
)

// lasts is how long an estimate counts. If the overload goes on, the next caller soon renews it.
const lasts = 10 * time.Second

// An Estimate says how long callers wait. The zero value keeps the order of the line. The line's
// lock must guard it.
type Estimate struct {
	shortest, longest time.Duration // of the callers that have given up
	until             time.Time
}

// GaveUp notes that a caller has given up while it was served.
func (e *Estimate) GaveUp(arrivedAt time.Time) {
	now := time.Now()
	waited := now.Sub(arrivedAt)
	if !now.Before(e.until) {
		*e = Estimate{shortest: waited, until: now.Add(lasts)}
	}
	e.shortest = min(e.shortest, waited)
	e.longest = max(e.longest, waited)
}

// Next returns the index of the caller to serve. The line has n callers, at least one, and begins
// with the oldest.
func (e *Estimate) Next(n int, arrivedAt func(i int) time.Time) int {
	now := time.Now()
	if !now.Before(e.until) {
		return 0
	}

	// A caller that has clearly outlasted the estimate is more patient than the others.
	if now.Sub(arrivedAt(0)) > e.longest+e.longest/4 {
		return 0
	}

	// The oldest caller with most of its time left is next. If there is none, the newest one is.
	return sort.Search(n-1, func(i int) bool { return now.Sub(arrivedAt(i)) <= e.shortest/4 })
}
