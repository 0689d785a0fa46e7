package rabbitbroker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// Headers in which a quorum queue counts the earlier deliveries of a message. Since
// RabbitMQ 4.3 the first one leaves out those that were given back, and the second one
// has all.
const (
	headerDeliveryCount = "x-delivery-count"
	headerAcquiredCount = "x-acquired-count"
)

// A delivery belongs to its channel and is lost with it.
type delivery struct {
	channel  *sourceChannel
	consumer *consumer
	msg      amqp.Delivery
	nacks    int           // how often Nack gave the message back to this source
	turn     chan struct{} // has one token, which a settling call holds

	mu      sync.Mutex
	settled bool
}

func newDelivery(ch *sourceChannel, c *consumer, m amqp.Delivery) *delivery {
	d := &delivery{channel: ch, consumer: c, msg: m, turn: make(chan struct{}, 1)}
	d.turn <- struct{}{}
	return d
}

// stateError says why the delivery can't be settled, or returns nil.
func (d *delivery) stateError() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.settled:
		return broker.ErrSettled
	case d.channel.isLost() && d.channel.conn.isLost():
		return fmt.Errorf("%w: %w", broker.ErrLost, broker.ErrOutage)
	case d.channel.isLost():
		return broker.ErrLost // only the channel is gone, for example after consumer_timeout
	}
	return nil
}

// settle calls send, which sends the settling to the server. Only one call runs at
// a time. After one has succeeded, later ones return ErrSettled.
func (d *delivery) settle(ctx context.Context, send func() error) error {
	if err := d.stateError(); err != nil {
		return err
	}
	select {
	case <-d.turn:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { d.turn <- struct{}{} }()
	if err := d.stateError(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	d.channel.source.endIdleConsumer(ctx, d.channel)
	if err := send(); err != nil {
		// This fails only if the channel is gone.
		return fmt.Errorf("%w: acknowledging or giving back a delivery of the queue %q: %w", broker.ErrLost, d.channel.source.config.Queue, err)
	}
	d.mu.Lock()
	d.settled = true
	d.mu.Unlock()
	return nil
}

// releasePrefetch counts the delivery as settled: the server may send its consumer
// another one.
func (d *delivery) releasePrefetch() {
	d.channel.mu.Lock()
	d.consumer.unsettled--
	d.channel.mu.Unlock()
	if d.consumer.messages == nil { // a fetcher must ask for it
		d.channel.wake()
	}
}

// Ack sends the acknowledgement. The server doesn't confirm it. If the connection
// breaks before the server has read it, the message is delivered again.
func (d *delivery) Ack(ctx context.Context) error {
	return d.settle(ctx, func() error {
		err := d.msg.Ack(false)
		if err == nil {
			d.releasePrefetch()
		}
		return err
	})
}

// Nack gives the message back at once; the server can't delay it. With SingleActive
// no other source may receive it. So the delivery stays in this source, in its
// place, and the server doesn't count it.
func (d *delivery) Nack(ctx context.Context, _ time.Duration) error {
	return d.settle(ctx, func() error {
		if d.channel.source.steady() {
			again := newDelivery(d.channel, d.consumer, d.msg)
			again.nacks = d.nacks + 1
			d.channel.requeue(again)
			return nil
		}
		return d.sendNack()
	})
}

func (d *delivery) sendNack() error {
	// Don't use basic.reject: since RabbitMQ 4.3 it counts as a failure of the
	// message, and basic.nack doesn't. The worker counts failures.
	err := d.msg.Nack(false, true)
	if err == nil {
		d.releasePrefetch()
	}
	return err
}

var errNoExtend = fmt.Errorf("yekbar/broker/rabbitbroker: the lease can't be extended: raise the server's consumer_timeout: %w", errors.ErrUnsupported)

// Extend returns an error: AMQP can't extend the time for an acknowledgement.
func (d *delivery) Extend(context.Context) error {
	if err := d.stateError(); err != nil {
		return err
	}
	return errNoExtend
}

// Coordinates returns "": the server has no ID for a message.
func (d *delivery) Coordinates() string { return "" }

func (d *delivery) Lost() <-chan struct{} { return d.channel.lost }

// Attempt returns the count of a quorum queue. It includes every Nack, also those that
// don't count for the server's delivery limit. redelivered is false only if the server
// guarantees a first delivery.
func (d *delivery) Attempt() (int, bool) {
	redelivered := d.msg.Redelivered || d.nacks > 0
	if !d.channel.source.caps.Counts {
		return 0, redelivered
	}
	major, minor := d.channel.conn.version()
	n := serverCount(&d.msg, major, minor)
	if n == 0 {
		return 0, true
	}
	return n + d.nacks, redelivered
}

// serverCount returns how often a quorum queue has delivered the message, or 0 if it
// doesn't say.
func serverCount(m *amqp.Delivery, major, minor int) int {
	if !m.Redelivered {
		return 1 // ignore the headers: a publisher may have set them
	}
	earlier, _ := wholeNumber(m.Headers[headerDeliveryCount])
	if all, ok := wholeNumber(m.Headers[headerAcquiredCount]); ok && atLeast(major, minor, 4, 3) {
		earlier = max(earlier, all)
	}
	if earlier < 1 {
		return 0 // not a quorum queue, although SourceConfig.Type says so
	}
	return earlier + 1
}

func (d *delivery) Raw() []byte { return raw(&d.msg) }

func (d *delivery) Message() (*yekbar.Message, error) {
	m, err := decode(&d.msg)
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/rabbitbroker: a message of the queue %q: %w", d.channel.source.config.Queue, err)
	}
	return m, nil
}
