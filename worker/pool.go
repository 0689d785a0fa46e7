package worker

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/pool"
)

// The workers of a process share the connections of a database pool. Package pool gives out turns,
// and a turn is the right to use one connection. The attempt of a consumer has a turn from its
// beginning to its end. An effect takes its turn only after its call, which needs no connection.

// takeConnection waits for a consumer's turn at the pool. It returns false if the attempt must not
// begin any more. Nothing is recorded about its jobs yet, so the wait may take any time. It ends
// early if the worker stops, or if leaseLost is closed.
func (a *attempt) takeConnection(leaseLost <-chan struct{}) (ok bool) {
	w := a.w
	line := a.poolLine()

	// A job near the delivery limit is only stored, and that can't wait.
	if line == nil || a.nearLimit {
		return true
	}
	if w.effects.planned {
		a.turn = line.BeginCall()
		return true
	}

	asked := time.Now()
	a.turn, ok = line.Take(w.stopping, leaseLost)
	a.waited += time.Since(asked)
	if !ok {
		return false
	}
	a.turn.OnRecall(a.giveLoanBack)

	// An outage or a self-pause may have begun during the wait. Then only a probe may run.
	return a.probing || !w.breaker.IsTripped()
}

// longestWaitAfterCall limits an effect's wait for its turn.
const longestWaitAfterCall = 5 * time.Second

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

	// The wait is short, because the answer is only in memory: a crash now makes the call unclear.
	// A stopping worker waits too, because it finishes the calls that it has made.
	asked := time.Now()
	waiting, cancel := context.WithTimeout(a.ctx, min(a.w.consumer.Timeout()/4, longestWaitAfterCall))
	defer cancel()
	turn, ok := line.Take(nil, waiting.Done())

	a.mu.Lock()
	defer a.mu.Unlock()

	// The call may have returned just as the worker abandoned it. Then nobody else ends the turn.
	if a.ended {
		turn.End()
		return
	}

	a.turn.End() // that of the call
	a.turn = turn
	a.turn.OnRecall(a.giveLoanBack)
	a.waitedLater = time.Since(asked)
	if !ok {
		a.cancel(nil)
	}
}

// giveLoanBack cancels an attempt that has borrowed the last connection of a stalled pool. Its jobs
// return to the queue.
func (a *attempt) giveLoanBack() {
	a.w.log.Info("all connections of the database pool are held by handlers that don't end, so one of them is cancelled; this costs its message no attempt")
	a.cancel(nil)
}

// poolLine returns the line in which the attempt waits for its turn, or nil if there are no turns.
func (a *attempt) poolLine() *pool.Line {
	if a.slowTenant != nil {
		return a.w.pool.SlowTenants
	}
	return a.w.pool.Usual
}

// warnOfSmallPool warns if the pool is so small that it slows the workers down, once per process.
func (w *Worker) warnOfSmallPool() {
	if w.pool.TooSmall() {
		w.log.Warn(fmt.Sprintf("several consumers, effects or timers share a small database pool, so few of their handlers run at the same time: "+
			"for more speed, add pool_max_conns=%d to the URL of pgxstore, or call SetMaxOpenConns(%[1]d) for sqlstore", pool.Enough),
			"connections", w.pool.Connections())
	}
}
