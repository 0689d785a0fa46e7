package failures

import (
	"sync"
)

// maxPlaces limits the memory of ByPlace.
const maxPlaces = 5000

// ByPlace counts the failures of deliveries that have no message ID, by their place in the broker.
// The database can't do that, because it counts only by ID. The worker counts equal messages without
// an ID in the same way.
type ByPlace struct {
	mu     sync.Mutex
	counts map[string]int
}

// Add counts a failure, and returns how often the delivery at this place has failed.
func (p *ByPlace) Add(place string) int {
	p.mu.Lock()
	defer p.mu.Unlock()

	// A full map starts anew, which gives its deliveries more attempts.
	if p.counts == nil || len(p.counts) >= maxPlaces {
		p.counts = map[string]int{}
	}

	p.counts[place]++
	return p.counts[place]
}
