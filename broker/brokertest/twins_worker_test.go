package brokertest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// workerTwins have mistakes that show when a worker runs.
var workerTwins = []twin{
	{name: "acknowledges the next message as well", check: "messages that always fail become dead, and the others are applied", source: ackingOthers(func(all []broker.Delivery, i int) []broker.Delivery {
		return all[i+1 : min(i+2, len(all))]
	})},
	{name: "loses the headers of a message without an ID", check: "a message without an ID, or that can't be decoded, becomes dead unchanged", source: messages(func(m *yekbar.Message) {
		if m.ID == "" {
			m.Header = nil
		}
	})},
	{name: "loses a header when a message is given back", check: "a message stays unchanged when it is given back, held and replayed", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{message: func() (*yekbar.Message, error) {
			m, err := d.Message()
			if n, _ := d.Attempt(); err == nil && n > 1 {
				m.Header = m.Header[1:]
			}
			return m, err
		}}
	})},
	{name: "loses messages that are given back", check: "a dead message that the database can't hold stays in the broker", source: deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{nack: func(ctx context.Context, _ time.Duration) error { return d.Ack(ctx) }}
	})},
	{name: "extends no lease", check: "an outage of the database that outlasts the lease costs no attempt", source: deliveries(func(broker.Delivery) *wrongDelivery {
		return &wrongDelivery{extend: func(context.Context) error { return nil }}
	})},
	{name: "settles the latest delivery of a message instead of its own", check: "an acknowledgement after the lease does not settle the next delivery", source: settlingLatest()},
	{name: "settles a message of the new topic instead of the deleted one", check: "a new topic is not mistaken for a deleted one with its name", source: settlingLatest()},
	{name: "uses a position of the deleted topic in the new one", check: "a new topic is not mistaken for a deleted one with its name", source: func() *wrongSource {
		return &wrongSource{from: func(old map[string]string) map[string]string {
			as := map[string]string{}
			for topic, n := range old {
				as[topic] = n + "/1"
			}
			return as
		}}
	}},
	{name: "never closes Lost when a lease ends", check: "a message whose lease ends during its handler takes effect once", source: deliveries(func(broker.Delivery) *wrongDelivery {
		return &wrongDelivery{lost: make(chan struct{})}
	})},
	{name: "never reports that a key came from another process", check: "a key waits for a message that another process has parked", source: func() *wrongSource { return &wrongSource{} },
		sourceCaps: func(c *broker.Capabilities) { c.KeyAffinity = true }},
	{name: "loses every fifth message that is given back", check: "stopping a worker with many messages costs no attempt and loses none", source: func() *wrongSource {
		var n atomic.Int64
		return deliveries(func(d broker.Delivery) *wrongDelivery {
			return &wrongDelivery{nack: func(ctx context.Context, delay time.Duration) error {
				if n.Add(1)%5 == 0 {
					return d.Ack(ctx)
				}
				return d.Nack(ctx, delay)
			}}
		})()
	}},
	{name: "hides the broker's delivery limit", check: "a release that crashes at any message loses none", sourceCaps: limitOf(21), source: hidingLimit},
	{name: "hides a low delivery limit", check: "ten messages that crash their worker are not lost, and harm no other", sourceCaps: limitOf(2), source: hidingLimit},
	{name: "counts too few deliveries", check: "a release that crashes at any message loses none", sourceCaps: limitOf(21), source: deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{attempt: func() (int, bool) {
			n, redelivered := d.Attempt()
			return min(n, 2), redelivered
		}}
	})},
	{name: "changes a header", check: "a forwarded message keeps its content", source: messages(func(m *yekbar.Message) { m.Header.Set("trace", m.Header.Get("trace")+"b") })},
	{name: "adds a header of its own", check: "a forwarded message keeps its content", source: messages(func(m *yekbar.Message) { m.Header.Add("hop", "1") })},
	{name: "does not close Lost when the source closes", check: "if the source closes, the handler's context ends and the worker stops", source: deliveries(func(broker.Delivery) *wrongDelivery {
		return &wrongDelivery{lost: make(chan struct{})}
	})},
}

func limitOf(deliveries int) func(*broker.Capabilities) {
	return func(c *broker.Capabilities) { c.MaxAttempts = deliveries }
}

func hidingLimit() *wrongSource { return &wrongSource{caps: limitOf(0)} }

// ackingOthers returns wrong sources that acknowledge other messages with each message.
// others selects them from all deliveries so far; the acknowledged one has the index i.
func ackingOthers(others func(all []broker.Delivery, i int) []broker.Delivery) func() *wrongSource {
	return func() *wrongSource {
		var mu sync.Mutex
		var all []broker.Delivery
		return deliveries(func(d broker.Delivery) *wrongDelivery {
			mu.Lock()
			defer mu.Unlock()
			i := len(all)
			all = append(all, d)
			return &wrongDelivery{ack: func(ctx context.Context) error {
				mu.Lock()
				defer mu.Unlock()
				for _, other := range others(all, i) {
					_ = other.Ack(ctx)
				}
				return d.Ack(ctx)
			}}
		})()
	}
}

// settlingLatest returns wrong sources that settle the latest delivery with the same
// coordinates, and not the one whose Ack was called.
func settlingLatest() func() *wrongSource {
	var last sync.Map // by coordinates
	return deliveries(func(d broker.Delivery) *wrongDelivery {
		last.Store(d.Coordinates(), d)
		return &wrongDelivery{ack: func(ctx context.Context) error {
			if d, ok := last.Load(d.Coordinates()); ok {
				_ = d.(broker.Delivery).Ack(ctx)
			}
			if err := d.Ack(ctx); !errors.Is(err, broker.ErrSettled) {
				return err
			}
			return nil
		}}
	})
}
