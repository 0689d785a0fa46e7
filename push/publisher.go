package push

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
	"github.com/yekbar-go/yekbar/internal/run/hang"
)

// A Publisher is a broker.Publisher made of one function. Only Send is required. Don't change
// the fields after the first use.
type Publisher struct {
	// Send publishes m.Payload to m.Topic, and returns nil only when the broker has confirmed
	// it. attributes has the ID, the other fields and the headers, for [Decode]. If the
	// broker drops duplicates by an ID, give it adapter.RepeatID(m), and not m.ID.
	//
	// An error counts as an outage, so the relay waits. It counts attempts only for a message
	// that keeps failing while others of its topic pass. If the message is the cause, use
	// yekbar.Permanent, or wrap broker.ErrUnroutable or broker.ErrTooLarge. If it may be,
	// because the broker has hung up on it, wrap broker.ErrHungUp.
	Send func(ctx context.Context, m *yekbar.Message, attributes map[string]string) error
	// Concurrency is how many calls of Send run at the same time. Messages of one ordering
	// key are sent one after the other. Default: 16.
	Concurrency int
	// Timeout ends the context of Send, because many clients retry without end. Default: 10 s.
	// A large message gets more time: see adapter.TransferTime.
	Timeout time.Duration
	// MaxPayload is the largest payload in bytes. Leave room for the attributes.
	// Default: unknown.
	MaxPayload int

	calls adapter.Calls
	setUp sync.Once
	turns chan struct{} // has a value for each running call of Send
	hangs hang.Watch
}

var (
	_ broker.Publisher    = (*Publisher)(nil)
	_ broker.KeepingOrder = (*Publisher)(nil)
)

// Publish implements broker.Publisher.
func (p *Publisher) Publish(ctx context.Context, ms []*yekbar.Message) error {
	// A mistake in the fields is not the fault of a message. As an outage, it makes no message dead.
	hasNegativeField := p.Concurrency < 0 || p.Timeout < 0 || p.MaxPayload < 0
	if p.Send == nil || hasNegativeField {
		return fmt.Errorf("%w: a push.Publisher needs Send, and no field may be negative", broker.ErrOutage)
	}

	ctx, end, err := p.calls.Begin(ctx)
	if err != nil {
		return err
	}
	defer end()

	p.setUp.Do(func() { p.turns = make(chan struct{}, cmp.Or(p.Concurrency, 16)) })

	send := func(m *yekbar.Message) error {
		if m == nil {
			return yekbar.Permanent(errors.New("yekbar/push: the message is nil"))
		}
		if err := p.send(ctx, m); err != nil {
			return fmt.Errorf("yekbar/push: message %q to %q: %w", m.ID, m.Topic, err)
		}
		return nil
	}
	return adapter.PublishInOrder(ms, send, skipped)
}

// skipped returns the error of a message that follows a failed one of its ordering key.
func skipped(m *yekbar.Message, earlier error) error {
	return fmt.Errorf("yekbar/push: message %q was not sent, because an earlier one of its ordering key failed: %w", m.ID, earlier)
}

// send waits for a turn, and calls Send for one message.
func (p *Publisher) send(ctx context.Context, m *yekbar.Message) error {
	if p.MaxPayload > 0 && len(m.Payload) > p.MaxPayload {
		return yekbar.Permanent(fmt.Errorf("%w: it has %d bytes, and MaxPayload is %d", broker.ErrTooLarge, len(m.Payload), p.MaxPayload))
	}
	attributes, err := encode(m)
	if err != nil {
		return yekbar.Permanent(err)
	}

	select {
	case p.turns <- struct{}{}:
		defer func() { <-p.turns }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}

	limit := cmp.Or(p.Timeout, 10*time.Second) + adapter.TransferTime(len(m.Payload))
	sending, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err = guard(func() (err error) {
		call := hang.Call{Name: "push.Publisher.Send", Message: m.ID, Limit: limit}
		p.hangs.Run(call, func() { err = p.Send(sending, m, attributes) })
		return err
	})

	switch {
	case err == nil, blamesMessage(err):
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	default:
		return fmt.Errorf("%w: %w", broker.ErrOutage, err)
	}
}

// blamesMessage reports whether an error of Send counts against the message, and is no outage. A
// panic does, because it may come back each time that this message is sent.
func blamesMessage(err error) bool {
	return yekbar.IsPermanent(err) ||
		errors.Is(err, broker.ErrUnroutable) ||
		errors.Is(err, broker.ErrTooLarge) ||
		errors.Is(err, errPanic)
}

// KeepsOrder implements broker.KeepingOrder.
func (p *Publisher) KeepsOrder() bool { return true }

// MaxSize returns MaxPayload.
func (p *Publisher) MaxSize() int { return p.MaxPayload }

// Close waits for the running calls of Send. Close your client afterwards.
func (p *Publisher) Close(ctx context.Context) error {
	p.calls.Close(ctx)
	return ctx.Err()
}
