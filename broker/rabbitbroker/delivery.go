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

// A quorum queue counts the earlier deliveries of a message in these headers. Since RabbitMQ 4.3,
// x-delivery-count leaves out the deliveries that were given back, and x-acquired-count has all.
const (
	headerDeliveryCount = "x-delivery-count"
	headerAcquiredCount = "x-acquired-count"
)

// A delivery belongs to its channel and is lost with it.
type delivery struct {
	channel  *sourceChannel
	consumer *consumer
	msg      amqp.Delivery
	nacks    int           // how often Nack has put the message back into the buffer
	token    chan struct{} // held by the running Ack or Nack

	mu      sync.Mutex
	settled bool
}

func newDelivery(ch *sourceChannel, c *consumer, m amqp.Delivery) *delivery {
	d := &delivery{channel: ch, consumer: c, msg: m, token: make(chan struct{}, 1)}
	d.token <- struct{}{}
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
		// Only the channel is gone, for example after consumer_timeout. That is no outage.
		return broker.ErrLost
	}
	return nil
}

// settle has the steps that Ack and Nack share, and calls ackOrNack for the rest. Only one call
// runs at a time. After one has succeeded, later calls return ErrSettled.
func (d *delivery) settle(ctx context.Context, ackOrNack func() error) error {
	if err := d.stateError(); err != nil {
		return err
	}

	select {
	case <-d.token:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { d.token <- struct{}{} }()

	// Another call may have settled the delivery during the wait. A second acknowledgement of the
	// same tag would make the server close the channel.
	if err := d.stateError(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}

	source := d.channel.source
	source.stopFlowIfIdle(ctx, d.channel)

	// This fails only if the channel is gone.
	if err := ackOrNack(); err != nil {
		return fmt.Errorf("%w: acknowledging or giving back a delivery of the queue %q: %w", broker.ErrLost, source.config.Queue, err)
	}

	d.mu.Lock()
	d.settled = true
	d.mu.Unlock()
	return nil
}

// releasePrefetch notes that the consumer has room for another delivery.
func (d *delivery) releasePrefetch() {
	d.channel.mu.Lock()
	d.consumer.unsettled--
	d.channel.mu.Unlock()

	// The server fills the room of a real consumer by itself. With basic.get, Receive must ask.
	if isFetcher := d.consumer.messages == nil; isFetcher {
		d.channel.wake()
	}
}

// Ack sends the acknowledgement. The server doesn't confirm it. If the connection
// breaks before the server has read it, the message is delivered again.
func (d *delivery) Ack(ctx context.Context) error {
	return d.settle(ctx, func() error {
		if err := d.msg.Ack(false /* multiple */); err != nil {
			return err
		}
		d.releasePrefetch()
		return nil
	})
}

// Nack gives the message back at once; the server can't delay it. If the source has a fixed
// consumer, no other source may receive it. So the delivery stays in this source, in its
// place, and the server doesn't count it.
func (d *delivery) Nack(ctx context.Context, _ time.Duration) error {
	return d.settle(ctx, func() error {
		if !d.channel.source.hasFixedConsumer() {
			return d.sendNack()
		}

		// For the server the message stays unsettled. A new delivery takes over its tag.
		next := newDelivery(d.channel, d.consumer, d.msg)
		next.nacks = d.nacks + 1
		d.channel.returnToBuffer(next)
		return nil
	})
}

// sendNack gives the message back to the server.
func (d *delivery) sendNack() error {
	// Don't use basic.reject: since RabbitMQ 4.3 it counts as a failure of the
	// message, and basic.nack doesn't. The worker counts failures.
	if err := d.msg.Nack(false /* multiple */, true /* requeue */); err != nil {
		return err
	}
	d.releasePrefetch()
	return nil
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
	count := serverCount(&d.msg, major, minor)
	if count == 0 {
		return 0, true
	}
	return count + d.nacks, redelivered
}

// serverCount returns how often a quorum queue has delivered the message, or 0 if it
// doesn't say.
func serverCount(m *amqp.Delivery, major, minor int) int {
	// On a first delivery the headers mean nothing, because a publisher may have set them.
	if !m.Redelivered {
		return 1
	}

	earlier, _ := wholeNumber(m.Headers[headerDeliveryCount])
	acquired, hasAcquired := wholeNumber(m.Headers[headerAcquiredCount])
	if hasAcquired && atLeast(major, minor, 4, 3) {
		earlier = max(earlier, acquired)
	}

	// Without a count this is no quorum queue, although SourceConfig.Type says so.
	if earlier < 1 {
		return 0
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
