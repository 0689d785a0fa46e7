package worker

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/records/survey"
)

// countHeldEvery is how often a worker asks the database how many messages are
// parked or dead.
const countHeldEvery = 30 * time.Second

// heldCount is the chore that counts parked and dead messages for Stats.
type heldCount struct {
	counter *survey.Counter // nil if the store can't count
	log     *slog.Logger
	last    atomic.Pointer[survey.Counts] // nil before the first answer
}

// read reads the numbers of parked and dead messages.
func (c *heldCount) read(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	now, err := c.counter.Count(ctx)
	switch {
	case err == nil:
		c.last.Store(&now)
	case ctx.Err() == nil:
		c.log.Debug("the number of parked and dead messages can't be read", "error", err)
	}
}

// newest returns the last answer, or nil before the first one.
func (c *heldCount) newest() *survey.Counts { return c.last.Load() }
