package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/wait"
)

// behindFactor limits the deliveries that wait behind another one of their
// ordering key, as a multiple of Config.Prefetch.
const behindFactor = 8

const (
	// prefetchBytes is how many bytes of deliveries a worker fetches ahead. Beyond
	// that it fetches only one for each handler that has nothing to do.
	prefetchBytes = 256 << 20
	// maxHeldBytes is where that ends too, if most of the deliveries are waiting.
	maxHeldBytes = 1 << 30
	// firstSize is the size that deliveries are assumed to have before the first one.
	firstSize = 1 << 20
)

// receiveBackoff is the pause between calls of Receive while the broker is
// unavailable.
var receiveBackoff = yekbar.Backoff{Min: 100 * time.Millisecond, Max: 10 * time.Second}

// quietReceive is how long Receive may wait for a message after an outage. If it
// then returns neither a message nor an outage, the broker is available again.
// Adapters notice sooner if nobody answers.
const quietReceive = 15 * time.Second

// receive takes deliveries from the source and puts them into the queue. It
// returns nil when ctx ends, or an error if the source ends by itself.
func (w *Worker) receive(ctx context.Context) error {
	failures, size := 0, firstSize
	urgent := w.guardsLimit() // the next deliveries may well be urgent
	available := func() {
		if failures > 0 {
			w.health.clear("broker")
			w.log.Info("the broker is available again", "failures", failures)
		}
		failures = 0
	}
	for {
		limit := w.room(ctx, size)
		if limit == 0 {
			return nil
		}
		untilPause, cancel := w.paused.receiveContext(ctx)
		receiving, stop := untilPause, cancel
		if failures > 0 {
			receiving, stop = context.WithTimeout(untilPause, quietReceive)
		}
		enqueued := func() {}
		if urgent {
			enqueued = w.queue.delay(receiveWait)
		}
		ds, err := w.source.Receive(receiving, limit)
		paused, timedOut := untilPause.Err() != nil, receiving.Err() != nil
		stop()
		cancel()
		if len(ds) > limit {
			err = errors.Join(err, fmt.Errorf("the source returned %d deliveries, %d were asked for", len(ds), limit))
		}
		if bytes := w.enqueue(ctx, ds); len(ds) > 0 {
			size, urgent = 1+bytes/len(ds), slices.ContainsFunc(ds, w.nearsLimit)
		}
		enqueued()
		switch {
		case err == nil:
			available()
		case ctx.Err() != nil:
			return nil //nolint:nilerr // Run was asked to end
		case errors.Is(err, broker.ErrOutage):
			failures++
			w.health.set("broker", err)
			if failures == 1 {
				w.log.Error("the broker is unavailable; the worker tries again until it answers", "error", err)
			}
			if !wait.For(ctx, receiveBackoff.Pause(failures)) {
				return nil
			}
		case paused:
		case timedOut:
			available()
		default:
			return fmt.Errorf("yekbar/worker: consumer %q: receiving: %w", w.p.Name(), err)
		}
	}
}

// enqueue puts deliveries into the queue, and returns their size.
func (w *Worker) enqueue(ctx context.Context, ds []broker.Delivery) (bytes int) {
	if w.order == ByKey {
		defer w.queue.arriving()() // reading the keys takes time
	}
	jobs := make([]*job, len(ds))
	for i, d := range ds {
		jobs[i] = w.newJob(d)
		w.checkOrder(jobs[i], &w.keys.count)
		bytes += jobs[i].size
		w.jobs.add(jobs[i])
		w.counters.received.Add(1)
	}
	if !w.fitsImport(ctx, jobs) || !w.readMovedKeys(ctx, jobs) {
		w.carryOut(w.queue.close()) // the worker is stopping, and these must not run
	}
	for _, j := range jobs {
		w.carryOut(w.queue.add(j))
	}
	return bytes
}

// room waits until more deliveries may be received. It returns how many, or 0 if
// ctx has ended. size is how many bytes each of them probably has.
//
//   - While the handlers have enough to do, it waits until a quarter of the
//     prefetch is free, because each Receive can be a request to the broker.
//   - While the database is unavailable, it asks for one delivery, and only if
//     the worker has no message to probe with.
//   - While the consumer has paused itself, new and parked messages take turns
//     as probes: the new ones may all be bad, or wait behind parked ones.
func (w *Worker) room(ctx context.Context, size int) int {
	for ctx.Err() == nil {
		reopened := w.gate.shut()
		held := w.jobs.len()
		active := held - w.queue.waitingBehind() - int(w.tooLarge.waiting.Load())
		prefetch, enough := w.prefetch()
		n := min(prefetch-active, max(prefetch, (1+behindFactor)*w.config.Prefetch)-held)
		switch {
		case held >= enough && n < prefetch/4:
			n = 0
		case w.paused.now():
			n = 0
		case reopened != nil && (active > 0 || w.poller.len() > 0 && !w.selfPaused()):
			n = 0
		case reopened != nil:
			n = min(n, 1)
		}
		if n = min(n, w.roomInBytes(held, active, size)); n > 0 {
			return n
		}
		select {
		case <-w.jobs.freed:
		case <-reopened:
		case <-ctx.Done():
		}
	}
	return 0
}

// roomInBytes returns how many more deliveries of a size fit into the worker's memory. Of
// those that it holds, the active ones wait neither behind their key nor for being too large.
func (w *Worker) roomInBytes(held, active, size int) int {
	bytes := w.jobs.size()
	if bytes >= maxHeldBytes && held > 2*w.config.Concurrency {
		return 0
	}
	return max((prefetchBytes-bytes)/size, w.config.Concurrency-active+int(w.retrying.Load()))
}
