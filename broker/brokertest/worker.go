package brokertest

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

const consumer = "inventory"

type handler = yekbar.Handler[*memstore.Tx]

// A runningWorker is a worker that receives from the adapter.
type runningWorker struct {
	e        *env
	worker   *worker.Worker
	received *recorder
	stop     func() error  // stops the worker and returns Run's error
	ended    chan struct{} // closed when Run has returned
}

// startWorker starts a worker. Its retries are quick and its grace time is short. change
// may change its configuration; it may be nil.
func (e *env) startWorker(s broker.Source, store yekbar.Store[*memstore.Tx], h handler, change func(*worker.Config)) *runningWorker {
	yc := yekbar.Config{Scope: yekbar.ScopeGlobal, Retention: yekbar.KeepForever, Timeout: 30 * time.Second}
	if e.caps.Lease > 0 && !e.caps.Extendable {
		yc.Timeout = e.caps.Lease * 3 / 4
	}
	p, err := yekbar.NewConsumer(consumer, store, h, yc)
	e.must(err, "yekbar.NewConsumer")
	wc := worker.Config{
		Concurrency: 4, Prefetch: 8, MaxAttempts: 3, Backoff: yekbar.Backoff{Min: 20 * time.Millisecond, Max: 200 * time.Millisecond}, Grace: 100 * time.Millisecond,
		TakesOver: "the suite acknowledges by itself", Logger: slog.New(slog.DiscardHandler),
	}
	if change != nil {
		change(&wc)
	}
	w := &runningWorker{e: e, received: &recorder{Source: s}, ended: make(chan struct{})}
	w.worker, err = worker.New(reassigned(w.received, s), p, wc)
	e.must(err, "worker.New")
	ctx, cancel := context.WithCancel(e.ctx)
	go func() {
		defer close(w.ended)
		err = w.worker.Run(ctx)
	}()
	w.stop = sync.OnceValue(func() error {
		cancel()
		<-w.ended
		return err
	})
	e.workers = append(e.workers, w)
	return w
}

// end stops the worker, whose Run must return no error.
func (w *runningWorker) end() { w.e.must(w.stop(), "Worker.Run") }

// until waits until done returns true. what describes that state.
func (w *runningWorker) until(what string, done func(worker.Stats) bool) {
	end := time.NewTimer(w.e.afterLease())
	defer end.Stop()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !done(w.worker.Stats()) {
		select {
		case <-tick.C:
		case <-w.ended:
			w.failEnded("before this happened: " + what)
		case <-end.C:
			w.e.fail("this did not happen within %v: %s. The worker's Stats are %+v, its Health is %v", w.e.afterLease(), what, w.worker.Stats(), w.worker.Health())
		}
	}
}

// keepRunning lets the worker run for d. It must not end by itself.
func (w *runningWorker) keepRunning(d time.Duration) {
	select {
	case <-time.After(d):
	case <-w.ended:
		w.failEnded("by itself")
	}
}

func (w *runningWorker) failEnded(when string) {
	w.e.fail("the worker ended %s; %w", when, errors.Join(errors.New("Run returned"), w.stop()))
}

// A recorder is a source that records what it delivers.
type recorder struct {
	broker.Source

	mu  sync.Mutex
	all []received
}

func (*recorder) Unwrap() any { return nil }

// received is one recorded delivery.
type received struct {
	id      string // "": the message has none, or can't be decoded
	attempt int
	raw     []byte
}

func (r *recorder) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := r.Source.Receive(ctx, limit)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range ds {
		one := received{raw: bytes.Clone(d.Raw())}
		one.attempt, _ = d.Attempt()
		if m, err := d.Message(); err == nil {
			one.id = m.ID
		}
		r.all = append(r.all, one)
	}
	return ds, err
}

func (r *recorder) list() []received {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.all)
}

// of returns the deliveries of a message.
func (r *recorder) of(id string) (found []received) {
	for _, one := range r.list() {
		if one.id == id {
			found = append(found, one)
		}
	}
	return found
}

// reassigned returns s with the broker.Reassigned of the source that it wraps, if that
// implements it.
func reassigned(s, wrapped broker.Source) broker.Source {
	if r := abilities.OfSource(wrapped).Reassigned; r != nil {
		return narrowed{s, struct{ broker.Reassigned }{r}}
	}
	return narrowed{s, nil}
}

// A narrowed source hides the adapter's optional interfaces on purpose, because the checks start
// workers with new databases on a used subscription. A worker finds only those of shown.
type narrowed struct {
	broker.Source
	shown any
}

func (n narrowed) Unwrap() any { return n.shown }
