package sim

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/push"
)

// A pushed source has a user's client between the broker and the worker. It keeps the broker's
// positions and queue IDs, which push doesn't have, so that all other checks still apply.
type pushed struct {
	*push.Source
	broker.Positioner
	broker.Distinct
}

// maybePushed returns the source for a worker. It needs the lock.
func (p *process) maybePushed(s *source) broker.Source {
	if !p.on["push"] {
		return s
	}
	c := client{s, pick(p.random, 1, 4, 20)}
	return &pushed{must.Get(push.New(push.Config{
		Subscription: s.caps.Subscription, Loop: c.loop, Logger: p.logger,
		Counts: s.caps.Counts, MaxAttempts: s.caps.MaxAttempts, Order: s.caps.Order, KeyAffinity: s.caps.KeyAffinity,
	})), s, s}
}

// A client fetches some messages, and waits for their results before it fetches more.
type client struct {
	from  *source
	batch int
}

func (c client) loop(ctx context.Context, to *push.Source) error {
	for {
		ds, err := c.from.Receive(ctx, c.batch)
		if ctx.Err() != nil {
			return c.from.Close(ctx)
		}
		if err != nil {
			return err
		}
		c.deliver(ctx, to, ds)
	}
}

func (c client) deliver(ctx context.Context, to *push.Source, ds []broker.Delivery) {
	var group sync.WaitGroup
	defer group.Wait()
	leased, cancel := context.WithCancel(ctx)
	defer cancel()
	items := make([]push.Item, len(ds))
	for i, d := range ds {
		items[i] = itemOfDelivery(d)
		group.Go(func() {
			select {
			case <-d.Lost():
				cancel()
			case <-leased.Done():
			}
		})
		group.Go(func() {
			for c.from.caps.Extendable && wait.For(leased, c.from.caps.Lease/10) {
				_ = d.Extend(leased) // if it keeps failing, the delivery is lost
			}
		})
	}
	to.Deliver(leased, items, func(results []error) {
		if slices.Contains(results, nil) && errors.Join(results...) != nil {
			c.from.p.locked(func() { c.from.p.occurred("a pushed batch fails in part") })
		}
		for i, d := range ds {
			if results[i] == nil {
				_ = d.Ack(ctx) // after a failure the message comes again
			} else {
				_ = d.Nack(ctx, 0) // the message also comes again if this fails
			}
		}
	})
}

// clientWaits reports whether a client fetches nothing, because the worker can't park one of its
// messages: that is too large, or its Config.ID asks for a retry. It needs the lock.
func (w *world) clientWaits() bool {
	blocks := func(d *delivery) bool {
		return (d.it.large || d.it.idError != nil) && !d.settled && !d.lost() && !d.from.p.dead
	}
	for _, ds := range w.deliveries {
		if w.on["push"] && slices.ContainsFunc(ds, blocks) {
			return true
		}
	}
	return false
}

func itemOfDelivery(d broker.Delivery) push.Item {
	it := push.Item{Raw: d.Raw(), Place: d.Coordinates(), Attempt: 1, ReceivedAt: d.(broker.Stamped).ReceivedAt()}
	it.Message, it.Err = d.Message()
	if n, redelivered := d.Attempt(); redelivered {
		it.Attempt = max(n, 2)
	}
	return it
}

// secondPublisher returns the relay's second destination.
func (p *process) secondPublisher() broker.Publisher {
	if !p.on["push"] {
		return publisher{p}
	}
	return &push.Publisher{Send: func(ctx context.Context, m *yekbar.Message, _ map[string]string) error {
		err := publisher{p}.Publish(ctx, []*yekbar.Message{m})
		if failed, ok := errors.AsType[*broker.PublishError](err); ok {
			err = failed.Failed[0]
		}
		if errors.Is(err, errFails) { // the message is the cause
			return errors.Join(broker.ErrUnroutable, err)
		}
		return err
	}}
}
