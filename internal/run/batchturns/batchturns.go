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

// Turns lets batches run one after the other for a while after a deadlock.
//
// If handlers lock many rows in different orders, nearly all batches that run at
// the same time end in a deadlock. The database needs time to notice each one, so
// that batches are faster alone.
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

func New() Turns {
	idle := make(chan struct{})
	close(idle)
	return Turns{turn: make(chan struct{}, 1), idle: idle}
}

// Join reports whether a batch may run at the same time as others. If it may, the
// caller must call leave afterwards.
func (t *Turns) Join() bool {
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
	if t.aloneLeft == 0 { // otherwise another batch of the same deadlock has counted it
		t.aloneTotal = min(max(4*t.aloneTotal, minAlone), maxAlone)
	}
	t.aloneLeft = t.aloneTotal
}

// Alone calls apply when no other batch runs. It waits for them no longer than limit,
// because a handler may never return.
func (t *Turns) Alone(ctx context.Context, limit time.Duration, apply func() error) error {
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
	return apply()
}

// untilIdle returns a channel that is closed when no batches run together.
func (t *Turns) untilIdle() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.idle
}
