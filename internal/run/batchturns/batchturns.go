// Package batchturns lets batches run one after the other for a while after a deadlock.
//
// If handlers lock many rows in different orders, nearly all batches that run at the same time end
// in a deadlock. The database needs time to notice each deadlock, so such batches are faster alone.
package batchturns

import (
	"context"
	"sync"
	"time"
)

// Turns decides whether the batches of one consumer run together or alone.
type Turns struct {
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

// New returns Turns that let batches run together until the first deadlock.
func New() Turns {
	idle := make(chan struct{})
	close(idle)
	return Turns{turn: make(chan struct{}, 1), idle: idle}
}

// Join reports whether a batch may run at the same time as other batches. If it may, the caller must
// call Leave afterwards. Otherwise the caller uses Alone.
func (t *Turns) Join() bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	turnIsTaken := len(t.turn) > 0
	if t.aloneLeft > 0 || turnIsTaken {
		t.aloneLeft = max(0, t.aloneLeft-1)
		return false
	}

	if t.together == 0 {
		t.idle = make(chan struct{})
	}
	t.together++
	return true
}

// Leave ends a batch that has joined. If it has met a deadlock, the next batches run alone.
func (t *Turns) Leave(deadlock bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.together--
	if t.together == 0 {
		close(t.idle)
	}

	if !deadlock {
		t.aloneTotal /= 2
		return
	}

	// If batches already run alone, another batch has reported the same deadlock. It counts once.
	if t.aloneLeft == 0 {
		t.aloneTotal = min(max(4*t.aloneTotal, minAlone), maxAlone)
	}
	t.aloneLeft = t.aloneTotal
}

// Alone calls apply when no other batch runs. A handler may never return, so the wait ends after
// limit, or with ctx. Then Alone calls apply all the same.
func (t *Turns) Alone(ctx context.Context, limit time.Duration, apply func() error) error {
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	// While this batch has the turn, no further batch can join.
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
	case <-waiting.Done():
	}

	// Batches that have joined earlier may still be running.
	select {
	case <-t.untilIdle():
	case <-waiting.Done():
	}
	return apply()
}

// untilIdle returns a channel that is closed when no batches run together.
func (t *Turns) untilIdle() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.idle
}
