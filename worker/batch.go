package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/handling"
)

// stuckAfter is how long a handler may run after its context has ended, before
// it counts as stuck.
const stuckAfter = 5 * time.Second

var errStuck = errors.New("yekbar/worker: the handler ignores its context")

// A batch is the jobs that one goroutine handles together, in one transaction
// if possible. Often it is a single job.
type batch struct {
	w            *Worker
	alone        bool         // no other batch runs in this worker
	handlerNanos atomic.Int64 // how long the handlers of this attempt have run

	oneByOne bool   // each attempt tries one job
	tried    []*job // by the last attempt

	mu        sync.Mutex
	undecided []*job
	exited    error // a handler has called runtime.Goexit
	replaced  bool  // a handler was stuck: all jobs are decided, and another goroutine works in place of this one
}

// rest returns the jobs without a decision.
func (b *batch) rest() []*job {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.undecided)
}

func (b *batch) isReplaced() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.replaced
}

func (b *batch) isUndecided(j *job) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Contains(b.undecided, j)
}

// markDecided removes a job from the undecided ones, so that it is decided only
// once: it returns false if the job was already removed. If the job will be
// tried again, the later jobs of its ordering key must not run before it, so
// they are removed too and returned.
func (b *batch) markDecided(j *job, again bool) (later []*job, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.undecided = slices.DeleteFunc(b.undecided, func(other *job) bool {
		switch {
		case other == j:
			ok = true
			return true
		case again && j.key != "" && other.key == j.key:
			later = append(later, other)
			return true
		}
		return false
	})
	return later, ok
}

// watch returns a context through which the consumer tells the batch about its
// handlers. cancel ends the attempt.
func (b *batch) watch(ctx context.Context, cancel context.CancelCauseFunc) context.Context {
	return handling.WithWatcher(ctx, &watcher{b, ctx, cancel})
}

// A watcher notices a handler that doesn't return, and one that ends its
// goroutine.
type watcher struct {
	b      *batch
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// HandlerBegins implements handling.Watcher.
func (w *watcher) HandlerBegins(message any, limit time.Duration) (end func()) {
	began := time.Now()
	t := time.AfterFunc(limit+stuckAfter, func() {
		if !w.b.w.stopped() { // at the end, endHandlers deals with it
			w.cancel(errStuck)
			w.b.replace(w.ctx, message, limit)
		}
	})
	return func() {
		t.Stop()
		w.b.handlerNanos.Add(int64(time.Since(began)))
	}
}

// HandlerExited implements handling.Watcher.
func (w *watcher) HandlerExited(err error) {
	w.b.mu.Lock()
	defer w.b.mu.Unlock()
	w.b.exited = err
}

// DatabaseLost implements handling.Watcher.
func (w *watcher) DatabaseLost() { w.b.w.witnesses.interrupt() }

// afterExit reports whether a handler has ended its goroutine by runtime.Goexit.
// If only one job was tried, that job failed. Otherwise each job is tried alone,
// to find the one with that handler.
func (b *batch) afterExit() bool {
	b.mu.Lock()
	err := b.exited
	b.exited = nil
	b.mu.Unlock()
	if err == nil {
		return false
	}
	if len(b.tried) > 1 {
		b.oneByOne = true
		return true
	}
	if v := b.w.failed(b.w.processing, b.tried[0], err); v.outage == nil {
		b.finish(b.tried[0], v.decision)
	}
	return true
}

// replace decides all jobs of a batch whose handler is stuck, and starts
// another goroutine in place of the stuck one. The stuck handler can't commit
// any more, because its context has ended. If too many handlers are stuck,
// there is no replacement.
func (b *batch) replace(ctx context.Context, message any, limit time.Duration) {
	w := b.w
	b.mu.Lock()
	if b.replaced || len(b.undecided) == 0 {
		b.mu.Unlock()
		return
	}
	b.replaced = true
	w.connections.leave()
	jobs := b.undecided
	b.undecided = nil
	w.handlers.Add(1) // so that Run waits for this function too
	defer w.handlers.Done()
	b.mu.Unlock()

	n := w.counters.stuckNow.Add(1)
	w.counters.stuck.Add(1)
	err := fmt.Errorf("%w: %w for %v past its limit of %v; it keeps a goroutine and a connection until it returns", yekbar.ErrTimeout, errStuck, stuckAfter, limit)
	w.health.set("stuck", fmt.Errorf("%d handlers: %w", n, errStuck))
	ctx = context.WithoutCancel(ctx)
	jobs = w.requeueLater(jobs)
	for _, j := range jobs {
		j.letExpire.Store(true)
		d := giveBack(inFlightPause)
		if m, ok := message.(*yekbar.Message); len(jobs) == 1 || ok && m == j.m {
			w.log.Error("a handler is stuck", "message", j.name(), "error", err)
			if v := w.failed(ctx, j, err); v.outage == nil {
				d = v.decision
			}
		}
		w.finish(j, d)
	}
	if int(n) <= w.config.Concurrency {
		w.handlers.Go(w.handleBatches)
	} else {
		w.log.Error("too many handlers are stuck; restart this process", "stuck", n)
	}
	w.queue.leave(b.alone)
}

// end lets other batches run. It is called when the batch's goroutine is done
// with it.
func (b *batch) end() {
	if !b.isReplaced() {
		b.w.queue.leave(b.alone)
		return
	}
	if b.w.counters.stuckNow.Add(-1) == 0 {
		b.w.health.clear("stuck")
	}
	b.w.log.Warn("a handler that was stuck has returned; its change is rolled back")
}
