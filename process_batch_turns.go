package yekbar

import (
	"context"
	"errors"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/handling"
)

// This file deals with batches that need each other's rows. Such batches take turns, instead of
// running into deadlocks. A worker is "adaptive" if it chooses the size of its batches itself.

// adaptiveTurnWait is how long an adaptive batch waits for its turn. The batches before it
// need about 100 ms together, unless a handler is unusually slow.
const adaptiveTurnWait = time.Second

// tryTogether tries several items in one transaction. An adaptive worker says whether the batch
// must wait for its turn. For all other callers, the consumer decides.
func (c *Consumer[Tx]) tryTogether(ctx context.Context, items []*item) error {
	way := handling.Fixed
	worker := items[0].worker
	if worker != nil {
		way, _ = worker.BatchWay()
	}

	switch way {
	case handling.Fixed:
		return c.tryFixed(ctx, items)
	case handling.InTurns:
		return c.runAlone(ctx, adaptiveTurnWait, func() error { return c.tryAdaptive(ctx, worker, items) })
	default:
		return c.tryAdaptive(ctx, worker, items)
	}
}

// tryAdaptive tries a batch of an adaptive worker. The batch gives up if it waits too long for a
// lock (see Claim.Yield). The worker is told about that, and about any other transient error.
func (c *Consumer[Tx]) tryAdaptive(ctx context.Context, worker handling.Watcher, items []*item) error {
	// The worker is asked again, because its answer may have changed during the wait for a turn.
	way, yield := worker.BatchWay()
	if way == handling.Singly {
		return errDivide
	}
	for _, it := range items {
		it.claim.Yield = yield
	}

	began := time.Now()
	err := c.apply(ctx, items)
	if errors.Is(err, ErrTransient) {
		worker.BatchConflict(time.Since(began))
	}
	return err
}

// tryFixed tries a batch whose size the caller has chosen. It runs beside other batches, and after
// a deadlock once more, alone. For a while after a deadlock, batches run alone from the start.
func (c *Consumer[Tx]) tryFixed(ctx context.Context, items []*item) error {
	if c.turns.Join(ctx, c.config.Timeout) {
		err := c.apply(ctx, items)
		deadlock := errors.Is(err, ErrTransient)
		c.turns.Leave(deadlock)
		if !deadlock {
			return err
		}
	}
	return c.runAlone(ctx, c.config.Timeout, func() error { return c.apply(ctx, items) })
}

// runAlone waits up to limit until no other batch runs. Then it calls apply, unless ctx has ended.
func (c *Consumer[Tx]) runAlone(ctx context.Context, limit time.Duration, apply func() error) error {
	return c.turns.Alone(ctx, limit, func() error {
		if ctx.Err() != nil {
			return callerDone(ctx, ctx.Err())
		}
		return apply()
	})
}
