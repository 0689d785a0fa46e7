package yekbar

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/handling"
)

// This file deals with batches that need each other's rows.

// adaptiveTurnWait is how long an adaptive batch waits for its turn. The batches before it
// need about 100 ms together, unless a handler is unusually slow.
const adaptiveTurnWait = time.Second

// errDivide makes applyBatch divide a batch that was not tried. It is never a result.
var errDivide = errors.New("yekbar: the batch must be divided")

// applyShared tries several items in one transaction. An adaptive worker says how. Other
// batches take turns after a deadlock.
func (c *Consumer[Tx]) applyShared(ctx context.Context, items []*item) error {
	way := handling.Fixed
	w, ok := handling.WatcherOf(ctx).(handling.BatchWatcher)
	if ok {
		way, _ = w.BatchWay(c.name)
	}
	switch way {
	case handling.Fixed:
		return c.turns.run(ctx, c.config.Timeout, func() error { return c.apply(ctx, items) })
	case handling.InTurns:
		return c.turns.alone(ctx, adaptiveTurnWait, func() error { return c.applyOrYield(ctx, w, items) })
	default:
		return c.applyOrYield(ctx, w, items)
	}
}

// applyOrYield tries a batch of an adaptive worker, and tells the worker about a conflict.
func (c *Consumer[Tx]) applyOrYield(ctx context.Context, w handling.BatchWatcher, items []*item) error {
	way, yield := w.BatchWay(c.name) // it may have changed during the wait for a turn
	if way == handling.Singly {
		return errDivide
	}
	for _, it := range items {
		it.claim.Yield = yield
	}
	began := time.Now()
	err := c.apply(ctx, items)
	if errors.Is(err, ErrTransient) {
		w.BatchConflict(time.Since(began))
	}
	return err
}

// batchTurns lets batches run one after the other for a while after a deadlock.
//
// If handlers lock many rows in different orders, nearly all batches that run at
// the same time end in a deadlock. The database needs time to notice each one, so
// that batches are faster alone.
type batchTurns struct {
	turn chan struct{} // full while a batch runs alone, or waits for the others to end

	mu         sync.Mutex
	together   int           // batches that run at the same time
	idle       chan struct{} // closed while together is 0
	aloneLeft  int           // batches that still run alone before some run together again
	aloneTotal int           // the value that aloneLeft had after the last deadlock
}

// After each deadlock, four times as many batches run alone as after the one
// before. The number becomes smaller again with each batch that meets no deadlock.
const (
	minAlone = 16
	maxAlone = 4096
)

func newBatchTurns() batchTurns {
	idle := make(chan struct{})
	close(idle)
	return batchTurns{turn: make(chan struct{}, 1), idle: idle}
}

// run calls apply, and after a deadlock once more, alone.
func (t *batchTurns) run(ctx context.Context, limit time.Duration, apply func() error) error {
	if t.join() {
		err := apply()
		deadlock := errors.Is(err, ErrTransient)
		t.leave(deadlock)
		if !deadlock {
			return err
		}
	}
	return t.alone(ctx, limit, apply)
}

// alone calls apply when no other batch runs. It waits for them no longer than limit,
// because a handler may never return.
func (t *batchTurns) alone(ctx context.Context, limit time.Duration, apply func() error) error {
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
	case <-waiting.Done():
	}
	select {
	case <-t.untilIdle():
	case <-waiting.Done():
	}
	if ctx.Err() != nil {
		return callerDone(ctx, ctx.Err())
	}
	return apply()
}

// untilIdle returns a channel that is closed when no batches run together.
func (t *batchTurns) untilIdle() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.idle
}

// join reports whether a batch may run at the same time as others. If it may, the
// caller must call leave afterwards.
func (t *batchTurns) join() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.aloneLeft > 0 || len(t.turn) > 0 {
		t.aloneLeft = max(0, t.aloneLeft-1)
		return false
	}
	if t.together == 0 {
		t.idle = make(chan struct{})
	}
	t.together++
	return true
}

func (t *batchTurns) leave(deadlock bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.together--; t.together == 0 {
		close(t.idle)
	}
	if !deadlock {
		t.aloneTotal /= 2
		return
	}
	if t.aloneLeft == 0 { // otherwise another batch of the same deadlock has counted it
		t.aloneTotal = min(max(4*t.aloneTotal, minAlone), maxAlone)
	}
	t.aloneLeft = t.aloneTotal
}
