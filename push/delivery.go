package push

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/deepcopy"
)

// watchedAtStart is how many items without an Attempt count as redelivered. Item.Attempt says why.
const watchedAtStart = 1000

// A delivery is one item of a call.
type delivery struct {
	call  *call
	index int // in call.deliveries and call.results
	item  Item
	lost  chan struct{}

	// begin sets these.
	place       func() string // computes item.place once, because it may be random
	redelivered bool
	lease       *time.Timer // nil without Config.Lease

	ended error // nil while the delivery is open, then broker.ErrSettled or broker.ErrLost
}

var _ broker.Stamped = (*delivery)(nil)

// begin prepares a delivery for the worker. The caller holds source.mu.
func (d *delivery) begin() {
	c := d.call
	s := c.source

	// The user may reuse the item's memory when the call has returned. If the delivery was lost, the
	// worker may still be reading it then.
	d.item.Message = d.item.copyMessage()
	d.item.Raw = slices.Clone(d.item.Raw)
	deepcopy.SharePayload(d.item.Message, d.item.Raw)
	d.place = sync.OnceValue(d.item.place)
	if d.item.Message != nil {
		markCredentials(d.item.Message)
	}

	d.redelivered = d.item.Attempt > 1
	if d.item.Attempt < 1 && s.watched < watchedAtStart {
		s.watched++
		d.redelivered = true
	}

	if s.config.Lease > 0 {
		d.lease = s.after(s.config.Lease, d.expire)
	}
}

// expire ends the lease. The call's deliveries in the queue fail too, so that they can't overtake
// this one. The caller holds source.mu.
func (d *delivery) expire() {
	if d.ended == nil {
		d.call.loseFrom(d.call.taken, errBehind)
		d.lose(errLease)
	}
}

// lose takes an open delivery away from the worker. why becomes its result. The caller holds
// source.mu.
func (d *delivery) lose(why error) {
	if d.ended == nil {
		close(d.lost)
		d.end(broker.ErrLost, why)
	}
}

// end gives an open delivery its result. A later Ack, Nack or Extend returns ended. The caller holds
// source.mu.
func (d *delivery) end(ended, result error) {
	c := d.call
	d.ended = ended
	c.results[d.index] = result
	if d.lease != nil {
		d.lease.Stop()
	}

	c.open--
	if c.open == 0 {
		delete(c.source.open, c)
		close(c.done)
	}
}

// settle gives the delivery a result: nil for Ack, and an error for Nack. last reports that the call
// has all its results.
func (d *delivery) settle(ctx context.Context, result error) (last bool, err error) {
	c := d.call
	c.source.mu.Lock()
	defer c.source.mu.Unlock()

	if err := cmp.Or(d.ended, ctx.Err()); err != nil {
		return false, err
	}

	// A later message of the same key must not overtake a message that is given back. The key may be
	// in the payload, so all of the call's deliveries in the queue fail.
	if result != nil {
		c.loseFrom(c.taken, errBehind)
	}

	d.end(broker.ErrSettled, result)
	return c.open == 0, nil
}

// Ack gives the delivery the result nil. If that completes the call, Ack waits until the call has
// answered or ctx ends. So a worker that stops doesn't cut the answer off.
func (d *delivery) Ack(ctx context.Context) error {
	last, err := d.settle(ctx, nil)
	if last {
		select {
		case <-d.call.answered:
		case <-ctx.Done():
		}
	}
	return err
}

// Nack gives the delivery the result ErrAgain. The source doesn't wait for delay, but the caller
// finds it in the result, with yekbar.RetryPause.
func (d *delivery) Nack(ctx context.Context, delay time.Duration) error {
	result := errGivenBack
	if delay > 0 {
		result = yekbar.RetryAfter(result, delay)
	}
	_, err := d.settle(ctx, result)
	return err
}

var errNoExtend = fmt.Errorf("yekbar/push: the lease can't be extended: %w", errors.ErrUnsupported)

// Extend always fails.
func (d *delivery) Extend(ctx context.Context) error {
	d.call.source.mu.Lock()
	defer d.call.source.mu.Unlock()
	return cmp.Or(d.ended, ctx.Err(), errNoExtend)
}

func (d *delivery) Message() (*yekbar.Message, error) {
	if d.item.Err != nil {
		return nil, d.item.Err
	}
	return d.item.copyMessage(), nil
}

func (d *delivery) Attempt() (int, bool) {
	if !d.call.source.config.Counts {
		return 0, d.redelivered
	}
	return max(0, d.item.Attempt), d.redelivered
}

func (d *delivery) Raw() []byte           { return slices.Clone(d.item.raw()) }
func (d *delivery) Coordinates() string   { return d.place() }
func (d *delivery) Lost() <-chan struct{} { return d.lost }

func (d *delivery) ReceivedAt() time.Time {
	if d.item.ReceivedAt.IsZero() {
		return d.call.arrivedAt
	}
	return d.item.ReceivedAt
}
