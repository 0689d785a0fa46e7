package worker

import (
	"context"
	"time"
)

// countHeldEvery is how often a worker asks the database how many messages are
// parked or dead.
const countHeldEvery = 30 * time.Second

// countHeld reads the numbers of parked and dead messages.
func (w *Worker) countHeld(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	now, err := w.heldCount.Count(ctx)
	switch {
	case err == nil:
		w.heldStatus.Store(&now)
	case ctx.Err() == nil:
		w.log.Debug("the number of parked and dead messages can't be read", "error", err)
	}
}
