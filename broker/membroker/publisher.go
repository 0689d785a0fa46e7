package membroker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
	"github.com/yekbar-go/yekbar/internal/records/deepcopy"
)

// Publisher returns a publisher for all topics.
func (b *Broker) Publisher() broker.Publisher { return &publisher{broker: b} }

type publisher struct {
	broker *Broker
	closed atomic.Bool
}

// KeepsOrder returns true: after a message has failed, no later one of its
// ordering key is published.
func (p *publisher) KeepsOrder() bool { return true }

func (p *publisher) MaxSize() int { return p.broker.config.MaxSize }

func (p *publisher) Publish(ctx context.Context, ms []*yekbar.Message) error {
	b := p.broker
	b.mu.Lock()
	defer b.mu.Unlock()

	switch {
	case p.closed.Load():
		return broker.ErrClosed
	case ctx.Err() != nil:
		return ctx.Err()
	case b.faults.outage:
		return outageError()
	}

	errs := make([]error, len(ms))
	failed := map[string]error{} // by ordering key
	for i, m := range ms {
		if m != nil && failed[m.OrderingKey] != nil {
			errs[i] = fmt.Errorf("yekbar/broker/membroker: not published, because an earlier message of its ordering key failed: %w", failed[m.OrderingKey])
			continue
		}
		errs[i] = b.publish(m)
		if errs[i] != nil && m != nil && m.OrderingKey != "" {
			failed[m.OrderingKey] = errs[i]
		}
	}

	b.wake()
	return adapter.Result(errs, nil)
}

func (b *Broker) publish(m *yekbar.Message) error {
	switch {
	case m == nil:
		return yekbar.Permanent(errors.New("yekbar/broker/membroker: the message is nil"))
	case !b.exists(m.Topic):
		return fmt.Errorf("%w: there is no topic %q", broker.ErrUnroutable, m.Topic)
	case len(m.Payload) > b.config.MaxSize:
		return fmt.Errorf("%w: it has %d bytes, and %d are allowed", broker.ErrTooLarge, len(m.Payload), b.config.MaxSize)
	}

	// A message without headers is delivered with an empty Header, never with nil.
	stored := deepcopy.Message(*m)
	if stored.Header == nil {
		stored.Header = yekbar.Header{}
	}

	t := b.topic(m.Topic)
	t.all = append(t.all, &entry{
		topic:     t,
		number:    len(t.all) + 1,
		message:   &stored,
		raw:       encode(&stored),
		published: time.Now(),
	})
	return nil
}

// PublishRaw publishes bytes that can't be decoded as a message.
func (b *Broker) PublishRaw(name string, raw []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.topic(name)
	t.all = append(t.all, &entry{topic: t, number: len(t.all) + 1, raw: slices.Clone(raw), published: time.Now()})
	b.wake()
}

func (p *publisher) Close(context.Context) error {
	p.closed.Store(true)
	return nil
}

// Addresses implements broker.Addressed. It names the broker by its number in the process. So a
// program with a real database finds the same destination after a restart.
func (p *publisher) Addresses() []string { return []string{fmt.Sprint("memory ", p.broker.number)} }
