package prune

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
)

const (
	// Every is how often the watermark is moved, during a pass and during a rest.
	Every = time.Minute
	// JustNow is the time within which a second move of the watermark is of no use for pruning.
	JustNow = time.Second
)

const (
	// smallest is the lowest limit for the claims of a transaction.
	smallest = 100
	// longest is how long a transaction should take at most. It locks the consumer's row, and
	// in a table that doesn't fit into memory each claim costs a read from the disk. A much shorter
	// time would be used up by the round trips to a busy server.
	longest = time.Second
	// overwhelmedAfter is how long all transactions must have been full for a Problem, at least.
	overwhelmedAfter = time.Hour
	// forgetAfter is how long a full transaction counts, if no other one follows it.
	forgetAfter = 10 * time.Minute
)

// pace returns how many claims the next transaction may delete, and the pause after it as a
// multiple of its duration.
func pace(behind time.Duration) (limit int, pause float64) {
	switch {
	case behind < 2*time.Minute:
		return smallest, 9
	case behind < 5*time.Minute:
		return 200, 4
	case behind < 10*time.Minute:
		return 500, 1
	default:
		return 5000, 0.25
	}
}

// A Pruner deletes the claims of one consumer. One goroutine calls Pass. The other methods
// may be called at any time.
type Pruner struct {
	Store     storage.Backend
	Consumer  string
	Retention time.Duration
	// Advance moves the watermark. If it returns false, the pass ends.
	Advance func(context.Context) (goOn bool, err error)
	// HeadStart makes a pass as fast as one that has run for this long. It is for benchmarks.
	HeadStart time.Duration

	deleted, behind, backlog atomic.Int64

	// A transaction is full if it deleted as many claims as it may. These are the first and
	// the last of an unbroken series. The series outlasts a pass, because a process ends its
	// pass when it meets another that prunes. So with several processes all passes are short.
	firstFull, lastFull time.Time
}

// Pass goes through the claims until their end, or until another process takes over. During
// a rest it only moves the watermark.
func (p *Pruner) Pass(ctx context.Context) error {
	defer p.behind.Store(0)
	var advanced time.Time
	for first, inTime := time.Now(), smallest; ; {
		// The watermark falls behind for good if it is left alone during a long pass.
		if time.Since(advanced) >= Every {
			if goOn, err := p.Advance(ctx); err != nil || !goOn {
				return err
			}
			advanced = time.Now()
		}

		// This is asked before each transaction, because another process may have finished the
		// pass. Prune would then begin the next one.
		if rests, err := p.rests(ctx); err != nil || rests {
			return err
		}

		began := time.Now()
		limit, pause := pace(max(began.Sub(first)+p.HeadStart, time.Duration(p.backlog.Load())))
		limit = min(limit, inTime)
		n, more, err := p.Store.Prune(ctx, p.Consumer, limit)
		took := time.Since(began)
		inTime = max(smallest, int(time.Duration(limit)*longest/max(took, time.Millisecond)))
		p.deleted.Add(int64(n))
		backlog := p.note(n >= limit && more, n == 0 && !more)
		if err != nil || !more {
			return err
		}
		p.behind.Store(int64(max(time.Since(first), backlog)))
		if !wait.For(ctx, max(time.Millisecond, time.Duration(pause*float64(took)))) {
			return nil
		}
	}
}

// rests reports whether pruning rests. If so, deleting has caught up.
func (p *Pruner) rests(ctx context.Context) (bool, error) {
	rests, err := p.Store.PruneRests(ctx, p.Consumer, p.Retention)
	if rests {
		p.firstFull = time.Time{}
		p.lastFull = time.Time{}
		p.backlog.Store(0)
	}
	return rests, err
}

// note counts a transaction, and returns for how long all have been full. An empty last one
// says nothing: a store gives the same answer if another process prunes.
func (p *Pruner) note(full, emptyLast bool) time.Duration {
	now := time.Now()
	if (!full && !emptyLast) || now.Sub(p.lastFull) > forgetAfter {
		p.firstFull = time.Time{}
		p.lastFull = time.Time{}
	}
	if full {
		p.lastFull = now
		if p.firstFull.IsZero() {
			p.firstFull = now
		}
	}
	backlog := p.lastFull.Sub(p.firstFull)
	p.backlog.Store(int64(backlog))
	return backlog
}

// Deleted returns how many claims were deleted.
func (p *Pruner) Deleted() int64 { return p.deleted.Load() }

// Behind returns how long deleting has gone on without finishing. It is 0 between two passes.
func (p *Pruner) Behind() time.Duration { return time.Duration(p.behind.Load()) }

// Problem returns an error while deleting doesn't keep up. A long pass alone is no problem: a
// large table needs one even if few of its claims have expired.
func (p *Pruner) Problem() error {
	// A pass deletes the claims of a whole rest. It keeps up if it ends before the next one is due.
	allowed := max(overwhelmedAfter, restFor(p.Retention))

	backlog := time.Duration(p.backlog.Load())
	if backlog < allowed {
		return nil
	}
	return fmt.Errorf("deleting old claims has not caught up for %v, at its highest pace, so the table may grow; run yekbar doctor, and give the database more capacity or send fewer messages",
		backlog.Round(time.Minute))
}
