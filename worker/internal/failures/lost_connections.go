package failures

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/health"
)

// maxLosingMessages is how many messages LostConnections remembers. Then it starts anew.
const maxLosingMessages = 5000

// LostConnections counts how often each message has lost its database connection in its handler.
type LostConnections struct {
	Applied *atomic.Int64 // how many messages this worker has applied

	mu   sync.Mutex
	byID map[string]lossCounts

	// These fields describe the newest loss of any message.
	last    lossCounts
	lastAt  time.Time
	lastErr error
}

// lossCounts counts the lost connections of one message.
type lossCounts struct {
	all          int
	afterSuccess int   // the losses that followed the success of another message
	applied      int64 // LostConnections.Applied at the last loss
}

// Add counts a lost connection. It returns how many the message has lost, and how often another
// message was applied between two of these losses.
func (c *LostConnections) Add(id string, err error) (all, afterSuccess int) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.byID == nil || len(c.byID) >= maxLosingMessages {
		c.byID = map[string]lossCounts{}
	}

	counts := c.byID[id]
	applied := c.Applied.Load()
	if counts.all > 0 && applied > counts.applied {
		counts.afterSuccess++
	}
	counts.all++
	counts.applied = applied
	c.byID[id] = counts

	c.last = counts
	c.lastAt = time.Now()
	c.lastErr = err
	return counts.all, counts.afterSuccess
}

// Problem returns the error for Health if a message has lost its connection again, and no other
// message has succeeded since.
func (c *LostConnections) Problem() error {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.last.all < 2 {
		return nil
	}
	othersSucceed := c.Applied.Load() > c.last.applied
	if othersSucceed || time.Since(c.lastAt) > health.QuietFor {
		return nil
	}
	return c.lastErr
}
