package writeback

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// turns limit how many transactions of a consumer run at once. Of sixteen transactions that write the
// same row back, fifteen end in a conflict. So each conflict lowers the limit, a deadlock halves it,
// and commits raise it again. On one hot row the transactions then run one at a time, and on rows that
// are seldom shared all run together.
//
// The zero value has no limit.
type turns struct {
	mu      sync.Mutex
	running int
	waiting []*waiter
	room    int  // the limit, times commitsPerConflict; 0: there is none
	solo    bool // the running transaction has asked to run alone
	losses  int  // conflicts in a row of transactions that have run alone

	lastBegin time.Time     // of a turn
	usual     time.Duration // a moving average of the time that a successful transaction takes

	deadlockCost time.Duration // the time that the last deadlock has wasted
	holdUntil    time.Time     // until then, commits don't raise the limit
	excess       int           // how many running transactions should give way
}

type waiter struct {
	begun chan struct{} // closed when its turn begins
	solo  bool
}

const (
	// commitsPerConflict is how many commits make up for one conflict. So the limit settles where
	// about one call in nine is wasted.
	commitsPerConflict = 8

	// headroom is how far the limit stays above the number of running transactions after a conflict.
	// A single conflict in quiet times must not slow the next burst down.
	headroom = 8

	// A transaction that runs alone can only lose to another process, or to another consumer. The
	// consumer then steps aside for a random time of up to asideFor of its transactions, so that the
	// winner gets some work done. Afterwards it tries triesInARow times. The first of those tries
	// usually begins in the middle of the winner's transaction, and loses.
	asideFor    = 24
	maxAside    = 200 * time.Millisecond
	triesInARow = 4

	// The turns have stalled if none has begun for stallFactor times the usual time of a transaction,
	// and for at least minStall.
	stallFactor = 4
	minStall    = 250 * time.Millisecond

	// PostgreSQL needs a second to find a deadlock, and MariaDB no time. The halved limit stays for
	// holdFactor times as long as the victim has run, so that deadlocks waste little of the time.
	holdFactor      = 10
	maxDeadlockCost = 2 * time.Second
)

// take waits for a turn, or for the end of ctx. In both cases the caller must end its turn, with win,
// lose, deadlock or end. solo asks for a turn beside which no other runs.
func (t *turns) take(ctx context.Context, solo bool) {
	t.mu.Lock()
	if len(t.waiting) == 0 && t.hasRoom(solo) {
		t.begin(solo)
		t.mu.Unlock()
		return
	}
	w := &waiter{make(chan struct{}), solo}
	t.waiting = append(t.waiting, w)
	t.mu.Unlock()

	look := time.NewTicker(minStall)
	defer look.Stop()
	for {
		select {
		case <-w.begun:
			return
		case <-look.C:
			t.passStalled()
		case <-ctx.Done():
			t.skipQueue(w)
			return
		}
	}
}

// passStalled raises the limit if the running transactions take much longer than usual. A handler
// may hang, or wait for a slow tenant's service, and must not hold up all other messages.
func (t *turns) passStalled() {
	t.mu.Lock()
	defer t.mu.Unlock()

	// Transactions that wait until the server finds their deadlock have not stalled.
	stall := max(stallFactor*t.usual, 2*t.deadlockCost, minStall)
	if len(t.waiting) > 0 && time.Since(t.lastBegin) >= stall {
		t.room = max(t.room, (t.running+1)*commitsPerConflict)
		t.solo = false
		t.waiting[0].solo = false
		t.admit()
	}
}

// skipQueue begins a turn, unless it has just begun.
func (t *turns) skipQueue(w *waiter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.waiting, w); i >= 0 {
		t.waiting = slices.Delete(t.waiting, i, i+1)
		t.begin(false)
	}
}

// win ends the turn of a transaction that has succeeded after the time took.
func (t *turns) win(took time.Duration) {
	t.mu.Lock()
	t.losses = 0
	t.usual += (took - t.usual) / 8
	if t.room > 0 && !time.Now().Before(t.holdUntil) {
		t.room++
	}
	t.mu.Unlock()
	t.end()
}

// lose ends the turn of a transaction that has had a conflict after the time took.
func (t *turns) lose(ctx context.Context, took time.Duration) {
	// The turn is kept meanwhile, so that no other transaction of the consumer begins.
	if t.noteConflict() {
		wait.For(ctx, rand.N(1+min(asideFor*took, maxAside)))
	}
	t.end()
}

// deadlock ends the turn of a transaction that was the victim of a deadlock after the time took.
func (t *turns) deadlock(ctx context.Context, took time.Duration) {
	cost := min(took, maxDeadlockCost)

	// Two processes with one transaction each would deadlock again at once. So one steps aside.
	if ranAlone := t.halve(cost); ranAlone {
		wait.For(ctx, cost+rand.N(1+cost))
	}
	t.end()
}

// end ends the turn of a transaction that has failed for another reason.
func (t *turns) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
	t.solo = false
	t.excess = min(t.excess, t.running-t.limit())
	t.admit()
}

// noteConflict lowers the limit, and reports whether the consumer should step aside.
func (t *turns) noteConflict() (stepAside bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	ranAlone := t.runsAlone()
	if ranAlone {
		t.losses++
	}

	if most := (t.running + headroom) * commitsPerConflict; t.room == 0 || t.room > most {
		t.room = most
	}
	t.room = max(t.room-commitsPerConflict, commitsPerConflict)
	return ranAlone && t.losses%triesInARow == 1
}

// halve halves the limit after a deadlock.
func (t *turns) halve(cost time.Duration) (ranAlone bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ranAlone = t.runsAlone()

	limit := t.running
	if t.room > 0 {
		limit = min(limit, t.limit())
	}
	t.room = max(limit/2, 1) * commitsPerConflict
	t.deadlockCost = cost
	t.holdUntil = time.Now().Add(holdFactor * cost)

	// If the server finds deadlocks at once, a rerun costs as much as the next deadlock.
	if cost >= minStall {
		t.excess = t.running - 1 - t.limit()
	}
	return ranAlone
}

// mustGiveWay reports whether the caller's transaction should roll back, and wait for a new turn.
func (t *turns) mustGiveWay() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.excess <= 0 {
		return false
	}
	t.excess--
	return true
}

// crowded reports whether a transaction that begins after one of the running ones may have to wait.
func (t *turns) crowded() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.waiting) > 0 || !t.hasRoom(false)
}

func (t *turns) limit() int { return t.room / commitsPerConflict }

func (t *turns) runsAlone() bool { return t.running == 1 && !t.hasRoom(false) }

func (t *turns) hasRoom(solo bool) bool {
	if solo || t.solo {
		return t.running == 0
	}
	return t.room == 0 || t.running < t.limit()
}

// admit begins as many turns as the limit allows.
func (t *turns) admit() {
	for len(t.waiting) > 0 && t.hasRoom(t.waiting[0].solo) {
		close(t.waiting[0].begun)
		t.begin(t.waiting[0].solo)
		t.waiting = t.waiting[1:]
	}
}

func (t *turns) begin(solo bool) {
	t.running++
	t.solo = solo
	t.lastBegin = time.Now()
}
