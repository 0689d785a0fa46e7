package flow

import (
	"time"

	"github.com/yekbar-go/yekbar/internal/run/handling"
)

// Batches hold many rows, so they can deadlock where single messages can't. An adaptive
// worker keeps that cheap:
//
//   - A batch waits only briefly for a lock. PostgreSQL would look for a deadlock after a
//     second, and meanwhile all other batches would come to wait too.
//   - After a conflict each message gets its own transaction, until things have settled.
//   - If conflicts are frequent, a pause follows, in which no batches run together. It is
//     so long that the time lost before it hardly counts.
//   - In a pause, batches take turns if that is faster than single messages on all
//     connections. It is for handlers that don't wait for their statements.
const (
	// A batch waits for a lock yieldFactor times as long as a transaction usually takes.
	yieldFactor   = 4
	shortestYield = 50 * time.Millisecond
	longestYield  = 500 * time.Millisecond

	settleTime = 200 * time.Millisecond

	// A conflict is rare if batches have run together for rareFactor times the time that it
	// has lost, and for rareAfter at least.
	rareFactor = 20
	rareAfter  = time.Second

	// A pause takes pauseFactor times the lost time, and twice as long as the pause before.
	pauseFactor  = 40
	longestPause = time.Minute

	// Turns end when they have fallen behind single messages by mostBehind. A lead counts
	// up to mostAhead.
	mostBehind = 100 * time.Millisecond
	mostAhead  = time.Second
)

// conflicts decides in which way an adaptive worker runs its batches. It has no lock of its
// own.
type conflicts struct {
	handlers time.Duration // Config.Concurrency, as a factor

	settled  time.Time     // until then each message gets its own transaction
	together time.Time     // from then on batches run together; zero: none has run
	pause    time.Duration // the length of the last one; 0: conflicts are rare

	single average       // how long a transaction with one message takes
	chosen bool          // turns is decided for this pause
	turns  bool          // batches take turns for the rest of the pause
	ahead  time.Duration // how far turns are ahead of single messages
}

// way returns how a batch runs at the time now. handler is how long a message's handler takes.
func (c *conflicts) way(now time.Time, handler time.Duration) handling.Way {
	switch {
	case now.Before(c.settled):
		return handling.Singly
	case !now.Before(c.together):
		return handling.Together
	case !c.chosen: // turns run one handler at a time
		c.chosen, c.turns, c.ahead = true, 2*c.handlers*handler < c.single.value(), 0 //nolint:durationcheck // handlers is a count
	}
	if c.turns {
		return handling.InTurns
	}
	return handling.Singly
}

// add notes a conflict of a batch, whose transaction took the time lost.
func (c *conflicts) add(now time.Time, lost time.Duration) {
	switch {
	case now.Before(c.settled): // another batch of the same conflict
	case now.Before(c.together):
		c.countTurn(now, -lost)
	case now.Sub(c.together) >= max(rareFactor*lost, rareAfter):
		c.pause = 0
		c.together = now
	default:
		c.pause = min(max(pauseFactor*lost, 2*c.pause, rareAfter), longestPause)
		c.together = now.Add(c.pause)
		c.chosen = false
		c.turns = false
	}
	c.settled = now.Add(settleTime)
}

// learn notes that n messages took the time took, with the wait for their turn.
func (c *conflicts) learn(now time.Time, n int, took time.Duration) {
	switch {
	case n == 1:
		c.single.add(took)
	case now.Before(c.together) && !now.Add(-took).Before(c.settled):
		c.countTurn(now, (time.Duration(n)*c.single.value()-took)/c.handlers)
	}
}

// countTurn notes how much time a turn has saved. If turns are slower than single messages,
// it ends them, and makes the pause long enough to make up for that.
func (c *conflicts) countTurn(now time.Time, saved time.Duration) {
	c.ahead = min(c.ahead+saved, mostAhead)
	if c.turns && c.ahead < -mostBehind {
		c.pause = min(max(2*c.pause, -pauseFactor*c.ahead), longestPause)
		c.together = now.Add(c.pause)
		c.turns = false
	}
}

// Way returns how the next adaptive batch runs, and how long it waits for a lock.
func (b *BatchSize) Way(p Pace) (handling.Way, time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if b.conflicts.together.IsZero() {
		b.conflicts.together = now
	}
	return b.conflicts.way(now, p.Handler), min(max(yieldFactor*p.attempt, shortestYield), longestYield)
}

// NoteConflict notes a batch that has failed because of another one, after the time lost.
func (b *BatchSize) NoteConflict(lost time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.conflicts.add(time.Now(), lost)
	b.singly = true
	b.size.Store(1)
}
