package webhook

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// repeatAge is the age of an event from which a request for it is assumed to be a
// repeat.
const repeatAge = 30 * time.Second

// A request is an HTTP request that waits for its answer. source.mu protects its
// fields.
type request struct {
	source     *Source
	deliveries []*delivery
	keys       []string      // its messages' keys in source.inProgress
	unsettled  int           // deliveries that are neither settled nor lost
	failed     bool          // one of them was not acknowledged
	retryAfter time.Duration // the longest delay of a Nack
	done       chan struct{} // closed when unsettled is 0
	answered   chan struct{} // closed when the answer was written
}

// releaseKeys permits new copies of the request's messages. source.mu is held.
func (req *request) releaseKeys() {
	for _, key := range req.keys {
		if req.source.inProgress[key] == req {
			delete(req.source.inProgress, key)
		}
	}
	req.keys = nil
}

// loseAll ends all deliveries that are not settled. source.mu is held.
func (req *request) loseAll() {
	for _, d := range req.deliveries {
		d.finish(stateLost, 0)
	}
	// The sender may repeat the request while a handler is still ending.
	req.releaseKeys()
}

// loseUnreceived ends the deliveries that no worker has received.
func (req *request) loseUnreceived() {
	req.source.mu.Lock()
	defer req.source.mu.Unlock()
	for _, d := range req.deliveries {
		if d.state == stateQueued {
			d.finish(stateLost, 0)
		}
	}
}

// markAnswered lets Ack return, and removes the request from the source.
func (req *request) markAnswered() {
	req.source.mu.Lock()
	defer req.source.mu.Unlock()
	req.releaseKeys()
	delete(req.source.requests, req)
	if req.failed { // its bodies must not pile up while nobody calls Receive
		req.source.queue = slices.DeleteFunc(req.source.queue, func(d *delivery) bool { return d.request == req })
	}
	close(req.answered)
}

// A state is how far a delivery is. The last three are final.
type state uint8

const (
	stateQueued   state = iota // waits for Receive
	stateReceived              // returned by Receive
	stateAcked
	stateNacked
	stateLost
)

// A delivery is one message of a request. source.mu protects its state.
type delivery struct {
	decodedMessage
	request   *request
	arrivedAt time.Time
	signedAt  time.Time // when the sender signed the request; zero: unknown
	state     state
	lease     *time.Timer // ends Config.Wait
	lost      chan struct{}
}

var _ broker.Stamped = (*delivery)(nil)

// finish sets a final state unless the delivery already has one. source.mu is held.
func (d *delivery) finish(to state, retryAfter time.Duration) {
	if d.state != stateQueued && d.state != stateReceived {
		return
	}
	d.state = to
	if d.lease != nil {
		d.lease.Stop()
	}
	req := d.request
	if to != stateAcked {
		req.failed, req.retryAfter = true, max(req.retryAfter, retryAfter)
	}
	if to == stateLost {
		close(d.lost)
	}
	if req.unsettled--; req.unsettled == 0 {
		close(req.done)
	}
}

// settle is finish for Ack and Nack. It returns an error if the delivery is settled
// or lost.
func (d *delivery) settle(ctx context.Context, to state, retryAfter time.Duration) error {
	d.request.source.mu.Lock()
	defer d.request.source.mu.Unlock()
	if err := d.stateError(ctx); err != nil {
		return err
	}
	d.finish(to, retryAfter)
	return nil
}

// stateError says why the delivery can't be settled, or returns nil. source.mu is
// held.
func (d *delivery) stateError(ctx context.Context) error {
	switch d.state {
	case stateAcked, stateNacked:
		return broker.ErrSettled
	case stateLost:
		return broker.ErrLost
	default:
		return ctx.Err()
	}
}

// Ack answers the request with 204. In a batch, the last settled message causes the
// answer, and only if all were acknowledged is it 204.
//
// Ack returns when the answer was written, so that a program that ends right after
// it doesn't cut the answer off. Nothing tells whether the sender got it; a sender
// that didn't repeats the request. Ack also returns nil if ctx ends during this
// wait.
func (d *delivery) Ack(ctx context.Context) error {
	if err := d.settle(ctx, stateAcked, 0); err != nil {
		return err
	}
	select {
	case <-d.request.done:
	default:
		return nil // other messages of the batch are not settled
	}
	select {
	case <-d.request.answered:
	case <-ctx.Done():
	}
	return nil
}

// Nack answers the request with 503 and Retry-After, in a batch when all messages
// are settled. The sender decides whether and when it repeats the request.
func (d *delivery) Nack(ctx context.Context, delay time.Duration) error {
	return d.settle(ctx, stateNacked, max(delay, 0))
}

var errNoExtend = fmt.Errorf("yekbar/webhook: the lease can't be extended, because the sender doesn't wait longer: %w", errors.ErrUnsupported)

// Extend returns an error: HTTP has no way to make the sender wait longer.
func (d *delivery) Extend(ctx context.Context) error {
	d.request.source.mu.Lock()
	defer d.request.source.mu.Unlock()
	if err := d.stateError(ctx); err != nil {
		return err
	}
	return errNoExtend
}

func (d *delivery) Lost() <-chan struct{} { return d.lost }

// ReceivedAt implements broker.Stamped. It returns when the request arrived.
func (d *delivery) ReceivedAt() time.Time { return d.arrivedAt }

// ProducedAt implements broker.Dated, because a sender can send an old event again.
func (d *delivery) ProducedAt() time.Time {
	if d.message == nil {
		return time.Time{}
	}
	return d.message.Time
}

// Coordinates returns "": a repeated request has only the message's ID in common.
func (d *delivery) Coordinates() string { return "" }

// Attempt returns no count. The message is marked as redelivered if the sender
// signed the request more than 30 s after the event happened.
func (d *delivery) Attempt() (int, bool) {
	m := d.message
	return 0, m != nil && !m.Time.IsZero() && !d.signedAt.IsZero() && d.signedAt.Sub(m.Time) > repeatAge
}

func (d *delivery) Raw() []byte { return slices.Clone(d.raw) }

func (d *delivery) Message() (*yekbar.Message, error) {
	if d.err != nil {
		return nil, d.err
	}
	m := *d.message
	m.Payload = slices.Clone(m.Payload)
	m.Header = make(yekbar.Header, len(d.message.Header))
	for i, f := range d.message.Header {
		m.Header[i] = yekbar.HeaderField{Name: f.Name, Value: slices.Clone(f.Value)}
	}
	return &m, nil
}
