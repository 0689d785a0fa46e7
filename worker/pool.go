package worker

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/pool"
)

// The workers of a process share the connections of a pool: see the package pool. An attempt of a
// consumer has a turn from its beginning to its end. An effect takes its turn only after its call,
// which needs no connection.

// longestWaitAfterCall limits an effect's wait for its turn.
const longestWaitAfterCall = 5 * time.Second

// warnOfSmallPool logs once for a process that its pool will make it slow.
func (w *Worker) warnOfSmallPool() {
	if w.pool.TooSmall() {
		w.log.Warn(fmt.Sprintf("several consumers and effects share a small database pool, so few of their handlers run at the same time: "+
			"for more speed, add pool_max_conns=%d to the URL of pgxstore, or call SetMaxOpenConns(%[1]d) for sqlstore", pool.Enough),
			"connections", w.pool.Connections())
	}
}

// takeConnection waits for a consumer's turn at the pool. It returns false if the attempt must not
// begin any more. Nothing is recorded about its jobs yet, so the wait may take any time.
func (a *attempt) takeConnection(lost <-chan struct{}) (ok bool) {
	w, line := a.w, a.poolLine()
	if line == nil || a.nearLimit || w.effects.planned { // an urgent job is only stored, and that can't wait
		return true
	}

	asked := time.Now()
	a.turn, ok = line.Take(w.stopping, lost)
	a.waited += time.Since(asked)

	// An outage or a self-pause may have begun meanwhile.
	return ok && (a.probing || !w.breaker.IsTripped())
}

// takeConnectionAfterCall waits for an effect's turn at the pool. If that takes long, it cancels
// the attempt. The effect then stores its answer, and its next attempt makes no call.
func (a *attempt) takeConnectionAfterCall() {
	line := a.poolLine()
	a.mu.Lock()
	needsTurn := line != nil && !a.ended && !a.turn.Held()
	a.mu.Unlock()
	if !needsTurn {
		return
	}

	// The answer is only in memory, so a crash during this wait makes the call unclear. A stopping
	// worker waits too, because it finishes the calls that it has made.
	asked := time.Now()
	waiting, cancel := context.WithTimeout(a.ctx, min(a.w.consumer.Timeout()/4, longestWaitAfterCall))
	defer cancel()
	turn, ok := line.Take(nil, waiting.Done())

	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended { // the call has returned just as the worker gave it up
		turn.End()
		return
	}
	a.turn = turn
	a.waitedLater = time.Since(asked)
	if !ok {
		a.cancel(nil)
	}
}

func (a *attempt) poolLine() *pool.Line {
	if a.slowTenant != nil {
		return a.w.pool.SlowTenants
	}
	return a.w.pool.Usual
}
