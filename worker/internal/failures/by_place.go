package failures

import (
	"sync"

	"github.com/yekbar-go/yekbar/worker/internal/breaker"
)

// ByPlace counts the failures of such deliveries by their place, because the database
// counts only by ID. When it is full it starts anew, which gives them more attempts.
type ByPlace struct {
	mu     sync.Mutex
	counts map[string]int
}

func (p *ByPlace) Add(place string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.counts == nil || len(p.counts) >= breaker.LongestBurst {
		p.counts = map[string]int{}
	}
	p.counts[place]++
	return p.counts[place]
}
