package demo

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
)

const (
	// tick is how often watch asks the broker how many messages are left.
	tick = 100 * time.Millisecond
	// stallLimit is how long the workers may handle nothing while there is
	// work. Then the demo gives up.
	stallLimit = 60 * time.Second

	// quietFor is how long the workers must receive nothing until all messages
	// count as handled, if the broker can't say it. It is longer than the
	// broker waits before it delivers a message again.
	quietFor = 2*lease + time.Second
	// quietLong is the same if the database still misses an order: a worker may
	// have it, and wait for its next attempt.
	quietLong = 30 * time.Second
)

// watch calls publish, and watches the workers meanwhile. It replaces killed
// workers, triggers kills and faults, and shows the progress. It returns when
// publish has ended and all messages are handled. If ctx ends, it returns nil.
func (r *run) watch(ctx context.Context, publish func(context.Context) error) error {
	working, stop := context.WithCancel(ctx)
	ended := make(chan error, 2)
	var background sync.WaitGroup
	var published atomic.Bool
	background.Go(func() {
		err := publish(working)
		published.Store(true)
		ended <- err
	})
	running := 1
	if r.faults != nil && !r.faults.finished() {
		background.Go(func() { ended <- r.faults.run(working) })
		running++
	}
	defer background.Wait()
	defer stop()
	ticks := time.NewTicker(tick)
	defer ticks.Stop()
	stalled := stall{since: time.Now()}
	var fromRelays, fromSecond <-chan notice // nil without a second service
	if r.second != nil {
		fromRelays, fromSecond = r.second.relays.notices, r.second.crew.notices
	}
	for {
		var err error
		select {
		case <-ctx.Done():
			return nil
		case n := <-r.crew.notices:
			err = r.take(r.crew, n)
		case n := <-fromRelays:
			err = r.take(r.second.relays, n)
		case n := <-fromSecond:
			err = r.take(r.second.crew, n)
		case err = <-ended:
			running--
			if ctx.Err() != nil {
				err = nil
			}
		case <-ticks.C:
			settled, lookErr := r.look(ctx)
			if lookErr != nil && ctx.Err() == nil && !errors.Is(lookErr, context.DeadlineExceeded) {
				return lookErr
			}
			r.lookErr = lookErr // a busy machine; if it lasts, stalled.check reports it
			if settled && r.faults != nil && published.Load() {
				r.faults.hurry()
			}
			if settled && running == 0 && r.killsFinished() {
				return nil
			}
			err = stalled.check(r, settled)
		}
		if err != nil {
			return err
		}
	}
}

// take passes a notice to its crew.
func (r *run) take(c *crew, n notice) error {
	if err := c.take(n); err != nil {
		return err
	}
	if r.crew.ready() && (r.second == nil || r.second.crew.ready()) {
		select {
		case <-r.workersReady:
		default:
			close(r.workersReady)
		}
	}
	return nil
}

// killsFinished reports whether all kills have happened and all workers are
// ready again. All messages are handled, so no worker reaches a COMMIT any
// more: kills that are left are made now.
func (r *run) killsFinished() bool {
	secondFinished := r.second == nil || r.second.killsFinished()
	if r.crew.finished() {
		return secondFinished
	}
	r.crew.killer.finish(r.crew.workers)
	return false
}

// look asks the broker how many messages are left, and shows the progress.
// settled is true if all messages that were published so far are handled.
func (r *run) look(ctx context.Context) (settled bool, err error) {
	r.results.Store(int64(r.crew.results))
	b, err := r.queue.backlog(ctx)
	if r.faults != nil {
		return r.lookDuringFaults(ctx, b, err), nil
	}
	if err != nil {
		return false, err
	}
	r.keepBacklog(b)
	if s := r.second; s != nil {
		secondSettled, err := s.look(ctx, r.shop.orders.Load())
		r.progress.Show(fmt.Sprintf("orders %s of %s  sent %s  booked %s  duplicates %s  kills %d of %d",
			group(r.crew.applied), group(r.orderCount()), group(int64(s.relays.results)), group(s.crew.applied),
			group(r.crew.duplicates+s.crew.duplicates), r.crew.killer.count()+s.kills(), r.config.Kills))
		return r.allHandled(ctx, b) && secondSettled, err
	}
	if o := r.stubs; o != nil {
		settled := r.allHandled(ctx, b)
		done, err := o.look(ctx, r.tables) // after allHandled, because an order plans its effects when it is applied
		r.progress.Show(fmt.Sprintf("orders %s of %s  charges %s  receipts %s  duplicates %s  kills %d of %d",
			group(r.crew.applied), group(r.orderCount()), group(o.progress.charges), group(o.progress.receipts),
			group(r.crew.duplicates), r.crew.killer.count(), r.config.Kills))
		return settled && done, err
	}
	seconds := max(time.Since(r.began).Seconds(), 0.001)
	r.progress.Show(fmt.Sprintf("orders %s of %s  deliveries %s  duplicates %s  kills %d of %d  %s orders/s",
		group(r.crew.applied), group(r.orderCount()), group(r.deliveries()),
		group(r.crew.duplicates), r.crew.killer.count(), r.config.Kills, group(int64(float64(r.crew.applied)/seconds))))
	return r.allHandled(ctx, b), nil
}

// lookDuringFaults is look with chaos: the broker and the database may be down,
// and then nothing counts as settled.
func (r *run) lookDuringFaults(ctx context.Context, b brokers.Backlog, brokerErr error) (settled bool) {
	if brokerErr == nil {
		r.keepBacklog(b)
	}
	ctx, cancel := context.WithTimeout(ctx, shortLookTimeout)
	defer cancel()
	h, err := r.tables.readHeld(ctx)
	if err == nil {
		r.held = h
	}
	r.progress.Show(fmt.Sprintf("orders %s/%s  duplicates %s  kills %d/%d  faults %d/%d  bad messages %d/%d",
		group(r.crew.applied), group(r.orderCount()), group(r.crew.duplicates), r.crew.killer.count(), r.config.Kills,
		r.faults.total(), len(r.faults.kinds), r.held.allDead(), badCount()))
	return brokerErr == nil && err == nil && h.parked == 0 && r.allHandled(ctx, b)
}

// keepBacklog keeps the broker's answer, for the shop and the report.
func (r *run) keepBacklog(b brokers.Backlog) {
	r.backlog = b
	undelivered := b.Waiting
	if r.queue.Backlog == nil {
		undelivered = uint64(max(0, r.shop.messages.Load()-r.crew.deliveries))
	}
	r.undelivered.Store(undelivered)
}

// allHandled reports whether no message is left. If the broker doesn't know
// exactly, the workers must also have received nothing for some time.
func (r *run) allHandled(ctx context.Context, b brokers.Backlog) bool {
	return b.Empty() && (b.Whole || r.quiet.check(r.shop.messages.Load()+r.crew.deliveries, r.crew.ready(), func() bool {
		n, err := r.tables.countOrders(ctx)
		if err != nil || n < r.shop.orders.Load() {
			return false
		}
		h, err := r.tables.readHeld(ctx)
		return err == nil && h.allDead() >= r.shop.bads.Load()
	}))
}

// deliveries returns how many deliveries there were. It prefers the broker's
// own count, but a broker that is killed loses its count.
func (r *run) deliveries() int64 {
	if r.brokerCounts() {
		return int64(r.backlog.Deliveries)
	}
	return r.crew.deliveries
}

func (r *run) brokerCounts() bool { return r.backlog.Deliveries > 0 && !r.config.Chaos }

// orderCount returns the number of orders. If the input can't be counted
// before, it is the number that was published so far.
func (r *run) orderCount() int64 { return max(int64(r.input.count), r.shop.orders.Load()) }

// A quiet finds out whether the workers receive nothing any more.
type quiet struct {
	since time.Time
	signs int64 // published and received messages, when since was set
}

// check reports whether nothing was published or received for long enough,
// while all workers were ready. complete reports whether the database has every
// order and bad message; if it doesn't, check waits longer.
func (q *quiet) check(signs int64, ready bool, complete func() bool) bool {
	if q.since.IsZero() || signs != q.signs || !ready {
		q.since = time.Now()
		q.signs = signs
	}
	took := time.Since(q.since)
	return took >= quietLong || (took >= quietFor && complete())
}

// A stall finds out whether the workers handle nothing although there is work.
type stall struct {
	since time.Time
	signs int // results, kills and faults, when since was set
}

// check returns an error if the run has stalled.
func (s *stall) check(r *run, settled bool) error {
	// Workers that die of a deadly order don't count: without a result, that
	// would go on forever.
	signs := r.crew.results + r.crew.killer.count() + int(r.held.allDead())
	if r.faults != nil {
		signs += r.faults.total()
	}
	if r.second != nil {
		signs += r.second.signs()
	}
	if r.stubs != nil {
		signs += r.stubs.signs()
	}
	if settled || signs != s.signs {
		s.since = time.Now()
		s.signs = signs
		return nil
	}
	limit := stallLimit
	if r.faults != nil {
		limit = retryFor
	}
	if time.Since(s.since) < limit {
		return nil
	}
	last := r.crew.lastError
	if r.lookErr != nil {
		last = r.lookErr.Error()
	}
	if last == "" {
		last = "no worker reported an error"
	}
	waiting := "the broker does not say how many messages wait"
	if r.backlog.Whole {
		waiting = fmt.Sprintf("%s messages wait, %d are not acknowledged", group(int64(r.backlog.Waiting)), r.backlog.Unsettled)
	}
	return fmt.Errorf("the workers have handled nothing for %v: %s, %d are parked; the last error: %s", limit, waiting, r.held.parked, last)
}
