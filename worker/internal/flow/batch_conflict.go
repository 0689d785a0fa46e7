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
//   - After a conflict, each message gets its own transaction for a moment.
//   - If conflicts are frequent, a pause follows, in which no batches run together. It is
//     so long that the time lost before it hardly counts.
//   - In a pause, batches take turns if that is faster than single messages on all
//     connections. It is faster for handlers that don't wait for their statements.
const (
	// A batch waits for a lock lockWaitFactor times as long as a transaction usually takes.
	lockWaitFactor   = 4
	shortestLockWait = 50 * time.Millisecond
	longestLockWait  = 500 * time.Millisecond

	// singlyFor is how long each message gets its own transaction after a conflict.
	singlyFor = 200 * time.Millisecond

	// A conflict is rare if batches have run together for rareFactor times the time that it
	// has lost, and for rareAfter at least.
	rareFactor = 20
	rareAfter  = time.Second

	// A pause takes pauseFactor times the lost time, and at least twice as long as the pause before.
	pauseFactor   = 40
	shortestPause = time.Second
	longestPause  = time.Minute

	// Turns end when they have fallen behind single messages by mostBehind. A lead counts
	// up to mostAhead.
	mostBehind = 100 * time.Millisecond
	mostAhead  = time.Second
)

// Way returns how the next adaptive batch runs, and how long it waits for a lock.
func (b *BatchSize) Way(p Pace) (handling.Way, time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()

	now := time.Now()
	if b.conflicts.togetherFrom.IsZero() {
		b.conflicts.togetherFrom = now
	}

	lockWait := min(max(lockWaitFactor*p.attempt, shortestLockWait), longestLockWait)
	return b.conflicts.way(now, p.Handler), lockWait
}

// NoteConflict notes a batch that has failed because of another batch. lost is the time that its
// transaction took.
func (b *BatchSize) NoteConflict(lost time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.conflicts.add(time.Now(), lost)
	b.singly = true
	b.size.Store(1)
}

// conflicts decides in which way an adaptive worker runs its batches. BatchSize.mu guards it.
type conflicts struct {
	handlers int // Config.Concurrency

	singlyUntil  time.Time     // until then each message gets its own transaction
	togetherFrom time.Time     // from then on batches run together; zero: no batch has run
	pause        time.Duration // the length of the last pause; 0: conflicts are rare

	single       average       // how long a transaction with one message takes
	turnsDecided bool          // inTurns is decided for this pause
	inTurns      bool          // batches take turns until the pause ends
	ahead        time.Duration // how far turns are ahead of single messages
}

func (c *conflicts) inPause(now time.Time) bool { return now.Before(c.togetherFrom) }

// way returns how a batch runs now. handlerTime is how long a message's handler takes.
func (c *conflicts) way(now time.Time, handlerTime time.Duration) handling.Way {
	if now.Before(c.singlyUntil) {
		return handling.Singly
	}
	if !c.inPause(now) {
		return handling.Together
	}

	// Turns run one handler at a time, while single messages use all handlers. Turns are chosen if
	// they still promise more than twice the speed.
	if !c.turnsDecided {
		c.turnsDecided = true
		c.inTurns = 2*time.Duration(c.handlers)*handlerTime < c.single.value()
		c.ahead = 0
	}

	if c.inTurns {
		return handling.InTurns
	}
	return handling.Singly
}

// add notes a conflict of a batch. lost is the time that its transaction took.
func (c *conflicts) add(now time.Time, lost time.Duration) {
	// Several batches can fail in the same conflict. Only the first of them counts.
	isSameConflict := now.Before(c.singlyUntil)
	c.singlyUntil = now.Add(singlyFor)
	if isSameConflict {
		return
	}

	isRare := now.Sub(c.togetherFrom) >= max(rareFactor*lost, rareAfter)
	switch {
	case c.inPause(now):
		c.countTurn(now, -lost)
	case isRare:
		c.pause = 0
		c.togetherFrom = now
	default:
		c.pause = min(max(pauseFactor*lost, 2*c.pause, shortestPause), longestPause)
		c.togetherFrom = now.Add(c.pause)
		c.turnsDecided = false
		c.inTurns = false
	}
}

// learn notes how long a batch took, including the wait for its turn.
func (c *conflicts) learn(now time.Time, messages int, took time.Duration) {
	if messages == 1 {
		c.single.add(took)
		return
	}

	began := now.Add(-took)
	if c.inPause(now) && !began.Before(c.singlyUntil) {
		timeIfSingly := time.Duration(messages) * c.single.value()
		c.countTurn(now, (timeIfSingly-took)/time.Duration(c.handlers))
	}
}

// countTurn notes how much time a turn has saved. If turns are slower than single messages,
// it ends them, and makes the pause long enough to make up for that.
func (c *conflicts) countTurn(now time.Time, saved time.Duration) {
	c.ahead = min(c.ahead+saved, mostAhead)

	behind := -c.ahead
	if c.inTurns && behind > mostBehind {
		c.pause = min(max(2*c.pause, pauseFactor*behind), longestPause)
		c.togetherFrom = now.Add(c.pause)
		c.inTurns = false
	}
}
