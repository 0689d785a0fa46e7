package worker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// While a broker has a backlog for this worker, the deliveries keep the handlers busy, or they have
// old times. So the worker can tell by watching them when it has caught up.

const (
	// watchFor is how long the worker watches its deliveries, and watchEvery how often it looks.
	watchFor   = 500 * time.Millisecond
	watchEvery = 20 * time.Millisecond

	// firstDeliveryWithin is how long a source may take to connect, and to deliver its first message.
	firstDeliveryWithin = 2 * time.Second
)

// receiverState says what Worker.receive is doing. Times are in Unix nanoseconds.
type receiverState struct {
	callBegan atomic.Int64 // of the running call of Receive; 0: none runs
	flowing   atomic.Bool  // the last call has returned deliveries
	allBackAt atomic.Int64 // when the broker delivers the last message that was given back with a delay
}

// expect notes that a delivery has gone back to the broker, which holds it back for delay.
func (r *receiverState) expect(delay time.Duration) {
	backAt := time.Now().Add(delay).UnixNano()
	for old := r.allBackAt.Load(); old < backAt && !r.allBackAt.CompareAndSwap(old, backAt); {
		old = r.allBackAt.Load()
	}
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

// A watchedBacklog is this worker's part of a backlog that the broker doesn't show.
type watchedBacklog struct {
	w       *Worker
	notedAt time.Time

	received bool  // the worker seems to have received all messages of the backlog
	lastJob  int   // the number of its newest job at that time
	returned int64 // how many deliveries had gone back to the broker by then
}

func (w *Worker) newWatchedBacklog() *watchedBacklog {
	return &watchedBacklog{w: w, notedAt: time.Now()}
}

func (b *watchedBacklog) isSettled(ctx context.Context) (bool, error) {
	w := b.w

	// A message that has gone back to the broker must be received again.
	if returned := w.returnedDeliveries(); !b.received || returned != b.returned {
		b.returned = returned
		b.received = time.Now().UnixNano() >= w.receiver.allBackAt.Load() && b.keepsUp(ctx)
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

	// If the handlers are faster than the broker, a backlog looks like steady traffic.
	if queue := w.sourceCan.Queued; queue != nil && queue.HasWaiting(ctx) {
		return false
	}

	began := time.Now()
	var looks, hungry int
	gotNewMessage := false

	for time.Since(began) < watchFor {
		sentAt, known := w.newestDeliverySince(began)
		if w.problems()["broker"] != nil || (known && sentAt.Before(b.notedAt)) {
			return false
		}
		gotNewMessage = gotNewMessage || known

		waited, waits := w.receiver.waitsFor()
		if waits && waited >= watchFor && w.jobs.len() == 0 {
			return true
		}

		looks++
		if waits && w.jobs.wantsMore(w.config.Concurrency, waited) {
			hungry++
		}
		if !wait.For(ctx, watchEvery) {
			return false
		}
	}

	// Under steady traffic the worker is never idle. But with a backlog it hardly ever has room.
	return gotNewMessage || hungry >= max(1, looks/4)
}

// newestDeliverySince returns when the broker received the message of the newest delivery. known is
// false if that delivery has come before a time, or if the broker doesn't tell.
func (w *Worker) newestDeliverySince(since time.Time) (sentAt time.Time, known bool) {
	f := w.chores.figures
	arrivedAt := time.Unix(0, f.lastArrivalAt.Load())
	sentAt = arrivedAt.Add(-time.Duration(f.deliveryAge.Load()))
	return sentAt, f.hasDeliveryAge.Load() && !arrivedAt.Before(since)
}
