package writeback

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// Turns limit how many raised transactions of a consumer run at once. Of sixteen transactions that
// write the same row back, fifteen end in a conflict. So each conflict lowers the limit, and commits
// raise it again. On one hot row the transactions then run one at a time, and on rows that are
// seldom shared all run together.
//
// The zero value has no limit.
type Turns struct {
	mu      sync.Mutex
	running int
	waiting []chan struct{} // each is closed when its turn begins
	room    int             // the limit, times commitsPerConflict; 0: there is none
	losses  int             // conflicts in a row of transactions that have run alone

	lastBegin time.Time     // of a turn
	usual     time.Duration // a moving average of the time that a successful transaction takes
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
)

// Take waits for a turn, or for the end of ctx. In both cases the caller must end its turn, with
// Win, Lose or End.
func (t *Turns) Take(ctx context.Context) {
	t.mu.Lock()
	if len(t.waiting) == 0 && t.hasRoom() {
		t.begin()
		t.mu.Unlock()
		return
	}
	turn := make(chan struct{})
	t.waiting = append(t.waiting, turn)
	t.mu.Unlock()

	look := time.NewTicker(minStall)
	defer look.Stop()
	for {
		select {
		case <-turn:
			return
		case <-look.C:
			t.passStalled()
		case <-ctx.Done():
			t.skipQueue(turn)
			return
		}
	}
}

// passStalled raises the limit if the running transactions take much longer than usual. A handler
// may hang, or wait for a slow tenant's service, and must not hold up all other messages.
func (t *Turns) passStalled() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.waiting) > 0 && time.Since(t.lastBegin) >= max(stallFactor*t.usual, minStall) {
		t.room = (t.running + 1) * commitsPerConflict
		t.admit()
	}
}

// skipQueue begins a turn, unless it has just begun.
func (t *Turns) skipQueue(turn chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.waiting, turn); i >= 0 {
		t.waiting = slices.Delete(t.waiting, i, i+1)
		t.begin()
	}
}

// Win ends the turn of a transaction that has succeeded after the time took.
func (t *Turns) Win(took time.Duration) {
	t.mu.Lock()
	t.losses = 0
	t.usual += (took - t.usual) / 8
	if t.room > 0 {
		t.room++
	}
	t.mu.Unlock()
	t.End()
}

// Lose ends the turn of a transaction that has had a conflict after the time took.
func (t *Turns) Lose(ctx context.Context, took time.Duration) {
	// The turn is kept meanwhile, so that no other transaction of the consumer begins.
	if t.noteConflict() {
		wait.For(ctx, rand.N(1+min(asideFor*took, maxAside)))
	}
	t.End()
}

// End ends the turn of a transaction that has failed for another reason.
func (t *Turns) End() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
	t.admit()
}

// noteConflict lowers the limit, and reports whether the consumer should step aside.
func (t *Turns) noteConflict() (stepAside bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	ranAlone := t.running == 1 && !t.hasRoom()
	if ranAlone {
		t.losses++
	}

	if most := (t.running + headroom) * commitsPerConflict; t.room == 0 || t.room > most {
		t.room = most
	}
	t.room = max(t.room-commitsPerConflict, commitsPerConflict)
	return ranAlone && t.losses%triesInARow == 1
}

// crowded reports whether a transaction that begins after one of the running ones may have to wait.
func (t *Turns) crowded() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.waiting) > 0 || !t.hasRoom()
}

func (t *Turns) hasRoom() bool { return t.room == 0 || t.running < t.room/commitsPerConflict }

// admit begins as many turns as the limit allows.
func (t *Turns) admit() {
	for len(t.waiting) > 0 && t.hasRoom() {
		close(t.waiting[0])
		t.waiting = t.waiting[1:]
		t.begin()
	}
}

func (t *Turns) begin() {
	t.running++
	t.lastBegin = time.Now()
}
