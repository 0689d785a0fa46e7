package rabbitbroker

import (
	"strconv"

	amqp "github.com/rabbitmq/amqp091-go"
)

// A consumer is a subscription of the channel to the queue. The server gives it at
// most prefetch unsettled deliveries.
type consumer struct {
	tag       string
	prefetch  int
	messages  <-chan amqp.Delivery
	unsettled int  // unsettled deliveries that were taken from messages; protected by sourceChannel.mu
	received  bool // it has received a message; protected by sourceChannel.mu
}

// ensureConsumer starts a consumer for a Receive with this limit, unless the
// current one will do. The source never has more unsettled deliveries than Receive
// asked for.
func (ch *sourceChannel) ensureConsumer(limit int) error {
	c, s := ch.consumer, ch.source
	limit = min(limit, s.config.Prefetch)
	switch {
	case c == nil && s.steady():
		return ch.startConsumer(s.fixedPrefetch(limit))
	case c == nil:
		return ch.startConsumer(limit)
	case s.steady(), limit <= c.prefetch && !ch.exhausted(c):
		return nil
	}

	// The prefetch of a running consumer can't be changed. Unsettled deliveries
	// of the old consumer don't count for the new one.
	if s.config.needsConsumer(s.settings()) {
		return ch.replaceConsumer(limit)
	}
	if err := ch.rest(); err != nil || ch.hasReady() {
		return err
	}
	return ch.startConsumer(limit)
}

// startConsumer starts a consumer, and makes it the channel's current one.
func (ch *sourceChannel) startConsumer(prefetch int) error {
	config := &ch.source.config
	ch.consumers++
	c := &consumer{tag: "yekbar-" + strconv.Itoa(ch.consumers), prefetch: prefetch}
	err := ch.call(func() error {
		if err := ch.client.Qos(prefetch, 0, false); err != nil {
			return err
		}
		var err error
		c.messages, err = ch.client.Consume(config.Queue, c.tag, false, false, false, false, config.consumerArguments(ch.conn.version()))
		return err
	})
	if err != nil {
		return err
	}
	ch.consumer = c
	return nil
}

// exhausted reports whether the consumer has as many unsettled deliveries as its
// prefetch. The server then sends it no more.
func (ch *sourceChannel) exhausted(c *consumer) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return c.unsettled >= c.prefetch
}

// oversized reports whether the consumer's prefetch is far more than the caller of Receive
// wants by now. The server would keep filling it with messages that nobody asks for.
func (ch *sourceChannel) oversized(limit int) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	c := ch.consumer
	return c != nil && !ch.source.steady() && c.prefetch/2-max(0, c.unsettled-len(ch.ready)) > limit
}

// rest stops the flow of messages. A queue that needs a consumer keeps the smallest one.
func (ch *sourceChannel) rest() error {
	c, s := ch.consumer, ch.source
	switch {
	case c == nil:
		return nil
	case !s.config.needsConsumer(s.settings()):
		ch.consumer = nil
		return ch.cancel(c)
	case c.prefetch > 1:
		return ch.replaceConsumer(1)
	}
	return nil
}

// replaceConsumer starts the new consumer first, so that the queue always has one.
func (ch *sourceChannel) replaceConsumer(prefetch int) error {
	old := ch.consumer
	if err := ch.startConsumer(prefetch); err != nil {
		return err
	}
	return ch.cancel(old)
}

// cancel ends a consumer. Messages that the server had already sent go to
// ready. Unsettled deliveries can still be settled.
func (ch *sourceChannel) cancel(c *consumer) error {
	if err := ch.call(func() error { return ch.client.Cancel(c.tag, false) }); err != nil {
		return err
	}
	for m := range c.messages { // ends, because the client library has closed it
		ch.deliver(c, m)
	}
	return nil
}
