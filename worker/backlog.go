package worker

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/parts/progress"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/worker/internal/channel"
)

// A due timer waits until its consumer has handled the messages that have arrived so far. This file
// finds that out.
//
// Kafka, NATS, Redis and the queue table say what all processes have acknowledged. With other
// brokers, the worker can only watch its own deliveries: while the broker has a backlog, they keep
// the handlers busy, or they have old times. It knows nothing of the deliveries of other processes.

const (
	// watchFor is how long the worker watches its deliveries, and watchEvery how often it looks.
	watchFor   = 500 * time.Millisecond
	watchEvery = 10 * time.Millisecond

	// firstDeliveryWithin is how long a source may take to connect, and to deliver its first message.
	firstDeliveryWithin = 2 * time.Second
)

// Unwrap is for Yekbar's timers and for yekbartest, which ask the result how far the worker has come.
func (w *Worker) Unwrap() any { return workerProgress{w} }

// workerProgress implements progress.Worker.
type workerProgress struct{ w *Worker }

// NoteBacklog implements progress.Worker.
func (p workerProgress) NoteBacklog(ctx context.Context) (progress.Backlog, error) {
	w := p.w
	if !w.takesMessages() {
		return nil, nil
	}

	isSettled := (&watchedBacklog{w: w, notedAt: time.Now()}).isSettled
	if source := w.sourceCan.Backlogger; source != nil {
		var err error
		if isSettled, err = source.Backlog(ctx); err != nil {
			return nil, unlessReported(err)
		}
	}

	return func(ctx context.Context) (bool, error) {
		if !w.takesMessages() {
			return false, nil
		}

		// After a restore, the database has forgotten messages that the broker counts as acknowledged.
		settled, err := isSettled(ctx)
		if settled && err == nil {
			err = w.restore.CheckCommits(ctx)
		}
		return settled && err == nil, unlessReported(err)
	}, nil
}

// takesMessages reports whether the worker runs, and no person has paused its consumer.
func (w *Worker) takesMessages() bool {
	running := channel.IsClosed(w.prepared) && !w.stopped() && w.failure.Load() == nil
	return running && !w.operatorPause.IsPaused()
}

// unlessReported drops the errors that the consumer's worker finds and reports itself.
func unlessReported(err error) error {
	if errors.Is(err, broker.ErrOutage) || errors.Is(err, yekbar.ErrBehindBroker) {
		return nil
	}
	return err
}

// receiverState says what Worker.receive is doing. Times are in Unix nanoseconds.
type receiverState struct {
	callBegan atomic.Int64 // of the running call of Receive; 0: none runs
	flowing   atomic.Bool  // the last call has returned deliveries
}

func (r *receiverState) begin() { r.callBegan.Store(time.Now().UnixNano()) }

func (r *receiverState) end(gotDeliveries bool) {
	r.callBegan.Store(0)
	r.flowing.Store(gotDeliveries)
}

// waitsFor returns how long the worker has been waiting for a delivery. ok is false if it doesn't
// wait, or if its source may still be connecting: after the start, a pause or an outage.
func (r *receiverState) waitsFor() (d time.Duration, ok bool) {
	began := r.callBegan.Load()
	d = time.Since(time.Unix(0, began))
	return d, began != 0 && (r.flowing.Load() || d >= firstDeliveryWithin)
}

// A watchedBacklog is the backlog of a broker that doesn't show it.
type watchedBacklog struct {
	w       *Worker
	notedAt time.Time

	received bool  // the worker seems to have received all messages of the backlog
	lastJob  int   // the number of its newest job at that time
	returned int64 // how many deliveries had gone back to the broker by then
}

func (b *watchedBacklog) isSettled(ctx context.Context) (bool, error) {
	w := b.w

	// A message that has gone back to the broker must be received again.
	if returned := w.returnedDeliveries(); !b.received || returned != b.returned {
		b.returned = returned
		b.received = b.keepsUp(ctx)
		b.lastJob = w.jobs.lastNumber()
	}

	hasOlderJob := w.jobs.has(func(j *job) bool { return j.number <= b.lastJob })
	return b.received && !hasOlderJob && w.returnedDeliveries() == b.returned, ctx.Err()
}

func (w *Worker) returnedDeliveries() int64 {
	return w.counters.givenBack.Load() + w.counters.lost.Load() + w.counters.abandoned.Load()
}

// keepsUp reports whether the broker seems to have no message left from before b.notedAt.
func (b *watchedBacklog) keepsUp(ctx context.Context) bool {
	w := b.w
	began := time.Now()
	var looks, hungry int

	for time.Since(began) < watchFor {
		if w.problems()["broker"] != nil || b.gotOldMessageSince(began) {
			return false
		}

		waited, waits := w.receiver.waitsFor()
		if waits && waited >= watchFor && w.jobs.len() == 0 {
			return true
		}

		looks++
		if waits && w.jobs.hasSpareRoom(w.config.Concurrency) {
			hungry++
		}
		if !wait.For(ctx, watchEvery) {
			return false
		}
	}

	// Under steady traffic the worker is never idle. But with a backlog it hardly ever has room.
	return hungry >= max(1, looks/4)
}

// gotOldMessageSince reports whether the newest delivery has come since a time, and was at the
// broker before b.notedAt. Not all brokers tell that.
func (b *watchedBacklog) gotOldMessageSince(since time.Time) bool {
	f := b.w.chores.figures
	arrivedAt := time.Unix(0, f.lastArrivalAt.Load())
	sentAt := arrivedAt.Add(-time.Duration(f.deliveryAge.Load()))
	return f.hasDeliveryAge.Load() && !arrivedAt.Before(since) && sentAt.Before(b.notedAt)
}
