package worker

import (
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
)

// stuckAfter is how long a handler may run after its context has ended, before
// it counts as stuck.
const stuckAfter = 5 * time.Second

var errStuck = errors.New("yekbar/worker: the handler ignores its context")

// HandlerBegins implements handling.Watcher.
func (a *attempt) HandlerBegins(message any, limit time.Duration) (end func()) {
	began := time.Now()
	t := time.AfterFunc(limit+stuckAfter, func() {
		if m, _ := message.(*yekbar.Message); !a.w.stopped() { // at the end, endHandlers deals with it
			a.abandon(m, limit)
		}
	})
	return func() {
		t.Stop()
		a.handlerNanos.Add(int64(time.Since(began)))
	}
}

// HandlerExited implements handling.Watcher.
func (a *attempt) HandlerExited(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.ended {
		a.exited = err
	}
}

// abandon ends an attempt whose handler is stuck with the message m. The handler can't
// commit any more, because its context has ended. Another goroutine takes its place,
// unless more than Config.Concurrency handlers are stuck.
func (a *attempt) abandon(m *yekbar.Message, limit time.Duration) {
	w, stuck := a.w, int64(0)
	if !a.takeEnd(func() { stuck = w.counters.stuckNow.Add(1); w.handlers.Add(1) }) {
		return
	}
	defer w.handlers.Done() // so that Run waits for this function too
	defer a.release()
	a.cancel(errStuck)
	w.counters.stuck.Add(1)
	err := fmt.Errorf("%w: %w for %v past its limit of %v; it keeps a goroutine and a connection until it returns", yekbar.ErrTimeout, errStuck, stuckAfter, limit)
	for _, j := range a.tried {
		if len(a.tried) == 1 || m == nil || j.m == m {
			w.log.Error("a handler is stuck", "message", j.name(), "error", err)
		}
	}
	if int(stuck) <= w.config.Concurrency {
		w.handlers.Go(func() { w.handleBatches(a.urgent) })
	} else {
		w.log.Error("too many handlers are stuck; fewer run until they return", "stuck", stuck)
	}
	a.interrupted(m, err)
}

// stuckHandlerReturned reports whether the goroutine of that handler goes on, in place of
// one that was not replaced.
func (w *Worker) stuckHandlerReturned() bool {
	w.log.Warn("a handler that was stuck has returned; its change is rolled back")
	return int(w.counters.stuckNow.Add(-1)) >= w.config.Concurrency
}
