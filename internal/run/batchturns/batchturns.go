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
	deadlockAt time.Time     // of the last deadlock
	aloneFor   time.Duration // how long batches run alone after it
}

const (
	// After each deadlock, batches run alone four times as long as after the one before. If many
	// batches wait for each other, PostgreSQL ends one each second, so the longest time comes soon.
	shortestAlone = time.Second
	longestAlone  = time.Minute

	// If batches have run together for rareAfter, a deadlock counts as the first.
	rareAfter = 10 * time.Second

	// Batches that fail within sameWithin have met the same deadlock. It counts once.
	sameWithin = 200 * time.Millisecond
)

// New returns Turns that let batches run together until the first deadlock.
func New() Turns {
	idle := make(chan struct{})
	close(idle)
	return Turns{turn: make(chan struct{}, 1), idle: idle}
}

// Join reports whether a batch may run at the same time as other batches. If it may, the caller must
// call Leave afterwards. Otherwise the caller uses Alone.
//
// Join first waits for the batches that still take their turns, with the same limits as Alone. If
// the batch took a turn behind them instead, their line would never end under load.
func (t *Turns) Join(ctx context.Context, limit time.Duration) bool {
	if t.mustRunAlone() {
		return false
	}

	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	release := t.takeTurn(waiting)
	defer release()

	t.mu.Lock()
	defer t.mu.Unlock()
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

	sinceLast := time.Since(t.deadlockAt)
	if !deadlock || sinceLast < sameWithin {
		return
	}

	if sinceLast >= t.aloneFor+rareAfter {
		t.aloneFor = shortestAlone
	} else {
		t.aloneFor = min(4*t.aloneFor, longestAlone)
	}
	t.deadlockAt = time.Now()
}

// Alone calls apply when no other batch runs. A handler may never return, so the wait ends after
// limit, or with ctx. Then Alone calls apply all the same.
func (t *Turns) Alone(ctx context.Context, limit time.Duration, apply func() error) error {
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	release := t.takeTurn(waiting)
	defer release()

	// Batches that have joined earlier may still be running.
	select {
	case <-t.untilIdle():
	case <-waiting.Done():
	}
	return apply()
}

// takeTurn waits for the turn, or until ctx ends. While a batch has the turn, no other one joins.
func (t *Turns) takeTurn(ctx context.Context) (release func()) {
	select {
	case t.turn <- struct{}{}:
		return func() { <-t.turn }
	case <-ctx.Done():
		return func() {}
	}
}

// mustRunAlone reports whether the time for turns after the last deadlock still lasts.
func (t *Turns) mustRunAlone() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.deadlockAt) < t.aloneFor
}

// untilIdle returns a channel that is closed when no batches run together.
func (t *Turns) untilIdle() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.idle
}
