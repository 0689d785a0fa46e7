package brokertest

import (
	"context"
	"iter"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// A wrongSource is a source with one mistake. It replaces the methods of the right
// source whose fields are not nil.
type wrongSource struct {
	broker.Source
	deliver func(broker.Delivery) broker.Delivery
	receive func(s broker.Source, ctx context.Context, limit int) ([]broker.Delivery, error)
	caps    func(*broker.Capabilities)
	close   func(broker.Source, context.Context) error
	from    func(map[string]string) map[string]string // changes the positions that Acknowledged gets
	queueID string
}

func (t *wrongSource) Capabilities() broker.Capabilities {
	c := t.Source.Capabilities()
	if t.caps != nil {
		t.caps(&c)
	}
	return c
}

func (t *wrongSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	receive := broker.Source.Receive
	if t.receive != nil {
		receive = t.receive
	}
	ds, err := receive(t.Source, ctx, limit)
	if t.deliver != nil {
		for i, d := range ds {
			ds[i] = t.deliver(d)
		}
	}
	return ds, err
}

// positioner returns the right source, which is a broker.Positioner.
func (t *wrongSource) positioner() broker.Positioner { return t.Source.(broker.Positioner) }

func (t *wrongSource) Positions(ctx context.Context) (map[string]string, error) {
	return t.positioner().Positions(ctx)
}

func (t *wrongSource) Acknowledged(ctx context.Context, from map[string]string, limit int) iter.Seq2[*yekbar.Message, error] {
	if t.from != nil {
		from = t.from(from)
	}
	return t.positioner().Acknowledged(ctx, from, limit)
}

func (t *wrongSource) Rewind(ctx context.Context, positions map[string]string) error {
	return t.positioner().Rewind(ctx, positions)
}

func (t *wrongSource) QueueIDs() []string {
	if t.queueID == "" {
		return nil
	}
	return []string{t.queueID}
}

// Assignments never reports that a key came from another process.
func (t *wrongSource) Assignments() uint64 { return 0 }

func (t *wrongSource) Close(ctx context.Context) error {
	if t.close != nil {
		return t.close(t.Source, ctx)
	}
	return t.Source.Close(ctx)
}

// A wrongDelivery replaces the methods of a delivery whose fields are not nil.
type wrongDelivery struct {
	broker.Delivery
	ack         func(context.Context) error
	nack        func(context.Context, time.Duration) error
	extend      func(context.Context) error
	message     func() (*yekbar.Message, error)
	raw         func() []byte
	coordinates func() string
	attempt     func() (int, bool)
	lost        <-chan struct{}
}

func (o *wrongDelivery) Ack(ctx context.Context) error {
	if o.ack != nil {
		return o.ack(ctx)
	}
	return o.Delivery.Ack(ctx)
}

func (o *wrongDelivery) Nack(ctx context.Context, d time.Duration) error {
	if o.nack != nil {
		return o.nack(ctx, d)
	}
	return o.Delivery.Nack(ctx, d)
}

func (o *wrongDelivery) Extend(ctx context.Context) error {
	if o.extend != nil {
		return o.extend(ctx)
	}
	return o.Delivery.Extend(ctx)
}

func (o *wrongDelivery) Message() (*yekbar.Message, error) {
	if o.message != nil {
		return o.message()
	}
	return o.Delivery.Message()
}

func (o *wrongDelivery) Raw() []byte {
	if o.raw != nil {
		return o.raw()
	}
	return o.Delivery.Raw()
}

func (o *wrongDelivery) Coordinates() string {
	if o.coordinates != nil {
		return o.coordinates()
	}
	return o.Delivery.Coordinates()
}

func (o *wrongDelivery) Attempt() (int, bool) {
	if o.attempt != nil {
		return o.attempt()
	}
	return o.Delivery.Attempt()
}

func (o *wrongDelivery) Lost() <-chan struct{} {
	if o.lost != nil {
		return o.lost
	}
	return o.Delivery.Lost()
}

// messages returns wrong sources that change each message.
func messages(edit func(*yekbar.Message)) func() *wrongSource {
	return deliveries(func(d broker.Delivery) *wrongDelivery {
		return &wrongDelivery{message: func() (*yekbar.Message, error) {
			m, err := d.Message()
			if err == nil {
				edit(m)
			}
			return m, err
		}}
	})
}

// deliveries returns wrong sources whose deliveries f replaces.
func deliveries(f func(broker.Delivery) *wrongDelivery) func() *wrongSource {
	return func() *wrongSource {
		return &wrongSource{deliver: func(d broker.Delivery) broker.Delivery {
			o := f(d)
			o.Delivery = d
			return o
		}}
	}
}

// A wrongPublisher is a publisher with another Publish.
type wrongPublisher struct {
	broker.Publisher
	publish func(context.Context, []*yekbar.Message) error
}

func (p *wrongPublisher) KeepsOrder() bool { return true }

func (p *wrongPublisher) Publish(ctx context.Context, ms []*yekbar.Message) error {
	return p.publish(ctx, ms)
}
