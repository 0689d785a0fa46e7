package failures

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/breaker"
	"github.com/yekbar-go/yekbar/worker/internal/health"
)

// LostConnections counts how often each message has lost its connection in its handler.
type LostConnections struct {
	Applied *atomic.Int64 // how many messages this worker has applied

	mu   sync.Mutex
	byID map[string]lossCounts
	last lossCounts
}

type lossCounts struct {
	all, beside int   // see evidence
	applied     int64 // at the last loss
	at          time.Time
	err         error
}

func (c *LostConnections) Add(id string, err error) (all, beside int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID == nil || len(c.byID) >= breaker.LongestBurst {
		c.byID = map[string]lossCounts{}
	}
	l, applied := c.byID[id], c.Applied.Load()
	if l.all > 0 && applied > l.applied {
		l.beside++
	}
	c.byID[id] = lossCounts{all: l.all + 1, beside: l.beside, applied: applied}
	c.last = lossCounts{all: l.all + 1, applied: applied, at: time.Now(), err: err}
	return l.all + 1, l.beside
}

// Problem returns the error for Health if a message loses its connection again, and no
// other one succeeds.
func (c *LostConnections) Problem() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last.all < 2 || c.Applied.Load() > c.last.applied || time.Since(c.last.at) > health.QuietFor {
		return nil
	}
	return c.last.err
}
