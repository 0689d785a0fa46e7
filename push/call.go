package push

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// ErrAgain says that a message must be delivered again. It may have been applied all the same,
// and is then a duplicate. The error also wraps broker.ErrClosed if the worker has ended, and
// the context's error if that has ended.
var ErrAgain = errors.New("yekbar/push: the message must be delivered again")

var (
	errClosed    = fmt.Errorf("%w, because the worker has ended (%w)", ErrAgain, broker.ErrClosed)
	errGivenBack = fmt.Errorf("%w, because the worker is stopping or can't store it", ErrAgain)
	errQueueWait = fmt.Errorf("%w, because no worker took it within QueueWait", ErrAgain)
	errFull      = fmt.Errorf("%w, because %d calls wait for the worker already", ErrAgain, mostWaiting)
	errLease     = fmt.Errorf("%w, because its lease is over", ErrAgain)
	errBehind    = fmt.Errorf("%w, behind an earlier one of its call", ErrAgain)
	errEmpty     = errors.New("yekbar/push: an Item is empty: set Message, or Err and Raw")
)

// mostWaiting limits the calls in the queue. With its HTTP connection, a call takes about 40 KiB.
const mostWaiting = 2000

// limitsQueue reports whether mostWaiting applies, because nothing else keeps calls from piling up.
// A Loop receives at its own pace, and QueueWait ends the wait. With MaxAttempts, the worker parks
// what can't wait, and a refusal would use up a delivery.
func (c Config) limitsQueue() bool { return c.Loop == nil && c.QueueWait == 0 && c.MaxAttempts == 0 }

func cancelled(ctx context.Context) error { return fmt.Errorf("%w: %w", ErrAgain, ctx.Err()) }

// Handle gives a message to the worker. It returns nil when the database has the message:
// applied, parked or dead. Acknowledge it, or write a checkpoint, only then. Any other result
// is [ErrAgain], unless the item is empty. The handler's errors are never returned.
//
// Handle waits while the worker starts, is busy or paused, or has lost its database. If ctx
// ends, the handler is cancelled, which counts as no attempt. So give it more time than
// yekbar.Config.Timeout. The handler doesn't get the values of ctx.
//
// While 2,000 calls wait, further ones fail at once, unless Config has Loop, QueueWait or
// MaxAttempts. With MaxAttempts, the worker parks a message that can't wait.
func (s *Source) Handle(ctx context.Context, it Item) error { return s.HandleAll(ctx, it)[0] }

// HandleAll is Handle for several messages, and returns a result for each. They may run at the
// same time, as worker.Config.Order permits. A checkpoint must not pass the first error.
func (s *Source) HandleAll(ctx context.Context, items ...Item) (results []error) {
	s.Deliver(ctx, items, func(errs []error) { results = errs })
	return results
}

// Deliver is HandleAll, but passes the results to answer. A worker that stops waits some seconds
// for answer, so the end of the process doesn't cut an acknowledgement off.
func (s *Source) Deliver(ctx context.Context, items []Item, answer func(results []error)) {
	if len(items) == 0 {
		answer(nil)
		return
	}

	c, err := s.enqueue(ctx, items)
	if err != nil {
		if errors.Is(err, errClosed) {
			s.awaitLoopCancelled(ctx)
		}
		answer(slices.Repeat([]error{err}, len(items)))
		return
	}

	// Close and the last Ack wait for the answer. They must go on even if answer panics.
	defer s.calls.Done()
	defer close(c.answered)

	c.wait(ctx)
	s.reportIfLate(c.results)
	answer(c.results)
}

// reportIfLate tells the worker if it has not settled a call's messages in time.
func (s *Source) reportIfLate(results []error) {
	report := s.reportRefusal.Load()
	if report == nil {
		return
	}

	isLate := func(err error) bool { return errors.Is(err, errQueueWait) || errors.Is(err, errLease) }
	if i := slices.IndexFunc(results, isLate); i >= 0 {
		(*report)(results[i])
	}
}

// A call is one call of Deliver. source.mu guards it and its deliveries.
type call struct {
	source     *Source
	arrivedAt  time.Time
	deliveries []*delivery
	results    []error       // one for each delivery
	taken      int           // the deliveries before this index have left the queue
	open       int           // deliveries without a result
	done       chan struct{} // closed when open is 0
	answered   chan struct{} // closed when answer has returned
}

// enqueue makes a call of the items, and adds it to the queue. If it succeeds, the caller must call
// s.calls.Done.
func (s *Source) enqueue(ctx context.Context, items []Item) (*call, error) {
	c := &call{
		source:    s,
		arrivedAt: time.Now(),
		results:   make([]error, len(items)),
		open:      len(items),
		done:      make(chan struct{}),
		answered:  make(chan struct{}),
	}
	for i, item := range items {
		if item.isEmpty() {
			return nil, errEmpty
		}
		s.warnOfGaps(&item)
		c.deliveries = append(c.deliveries, &delivery{call: c, index: i, item: item, lost: make(chan struct{})})
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if s.closed {
		return nil, errClosed
	}

	// The end of ctx may have failed an earlier call. This call must not overtake its messages.
	if ctx.Err() != nil {
		return nil, cancelled(ctx)
	}

	if len(s.queue) >= mostWaiting && s.config.limitsQueue() {
		return nil, errFull
	}

	s.calls.Add(1)
	s.open[c] = true
	s.queue = append(s.queue, c)

	// A call shows that the broker is reachable.
	s.lastCall = c.arrivedAt
	s.unreachable = nil

	s.expectWorker()
	s.wake()
	return c, nil
}

// wait returns when all deliveries have a result.
func (c *call) wait(ctx context.Context) {
	s := c.source

	// QueueWait ends only the deliveries that the worker has not taken.
	if s.config.QueueWait > 0 {
		timer := s.after(s.config.QueueWait, func() { c.loseFrom(c.taken, errQueueWait) })
		defer timer.Stop()
	}

	select {
	case <-c.done:
	case <-ctx.Done():
		s.mu.Lock()
		defer s.mu.Unlock()

		if c.taken > 0 && c.open > 0 {
			s.patience.GaveUp(c.arrivedAt)
		}
		c.loseFrom(0, cancelled(ctx))
	}
}

// loseFrom takes the call out of the queue, and ends its open deliveries from the index first on.
// first is 0 for all of them, or c.taken for those in the queue. The caller holds source.mu.
func (c *call) loseFrom(first int, why error) {
	s := c.source
	if s.current == c {
		s.current = nil
	} else if c.taken == 0 {
		if i := slices.Index(s.queue, c); i >= 0 { // Close empties the queue first
			s.removeCall(i)
		}
	}
	c.taken = len(c.deliveries)

	// The worker notices each loss at once. So the last delivery is lost first, or the worker could
	// start it in place of an earlier one.
	for _, d := range slices.Backward(c.deliveries[first:]) {
		d.lose(why)
	}
}
